import HoldfastAMQPWire
import HoldfastBytes
import HoldfastTestGateways
import Testing

struct StallTests {
    @Test(
        arguments: [(true, true, 3_000), (false, true, 3_000), (true, false, 3_000), (true, true, 2_000)]
            as [(Bool, Bool, UInt64)])
    func anOldPublishIsDroppedOnlyIfItsClientWantedAConfirmAndHasHungUp(
        confirms: Bool, hasClosed: Bool, milliseconds: UInt64
    ) throws {
        let cluster = try AMQPCluster()
        let (publisher, reader) = (try cluster.connect(declaring: "q"), try cluster.connect())
        if confirms { try publisher.call(.methods(.confirmSelect(noWait: false))) }
        cluster.nodes.clock.advance(milliseconds: milliseconds)
        publisher.socket.hasClientClosed = hasClosed
        publisher.send(.publish("old"))
        cluster.nodes.run(milliseconds: 100)
        let isDropped = confirms && hasClosed && milliseconds == 3_000
        #expect(try reader.drain() == (isDropped ? [] : ["old"]))
        #expect((publisher.socket.closeReason != nil) == isDropped)
    }
}
