import HoldfastAMQPGateway
import HoldfastAMQPWire
import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastNode
import HoldfastQueues
import HoldfastRecords
import HoldfastTestGateways
import HoldfastTestSupport
import HoldfastTestTiers
import Testing

struct ConsumerTimeoutTests {
    private static func timeout(_ milliseconds: Int32) -> FieldTable { ["x-consumer-timeout": .int32(milliseconds)] }

    @Test(.slow, arguments: [(3000, 0), (0, 3000), (3000, 60_000), (60_000, 3000)] as [(Int32, Int32)])
    func theShorterTimeoutClosesTheChannel(ofQueue: Int32, ofConsumer: Int32) throws {
        let cluster = try AMQPCluster(count: 3)
        let client = try cluster.connect(to: cluster.follower)
        try client.declare("q", [], Self.timeout(ofQueue))
        try client.call(.publish("a"))
        try client.call(.methods(.consume(queue: "q", consumer: "", arguments: Self.timeout(ofConsumer))))
        cluster.nodes.run(milliseconds: 2500)
        #expect(try client.call(.ack(1), .publish("b")).delivered == ["b"])
        cluster.nodes.run(milliseconds: 2800)
        try client.expect([])
        try cluster.killLeader()
        cluster.nodes.run(milliseconds: 5000)
        #expect(try client.ending() == "channel 406" && cluster.connect(to: cluster.follower).drain() == ["b"])
        #expect(cluster.follower?.amqp?.metrics.consumerTimeouts == 1)
    }

    @Test func aGetTimesOut() throws {
        let cluster = try AMQPCluster()
        let (client, patient) = (try cluster.connect(), try cluster.connect(declaring: "r"))
        try client.declare("q", [], Self.timeout(100))
        try client.call(.publish("a"), .get)
        try patient.call(.publish("b", to: "r"), .consume("r"))
        cluster.nodes.run(milliseconds: 2200)
        #expect(try client.ending() == "channel 406" && patient.ending() == "open")
    }
}
