import HoldfastBytes
import HoldfastKafkaWire
import HoldfastTestGateways
import Testing

struct StallTests {
    @Test(arguments: [3_000, 30_000] as [Int32]) func aChangeIsRefusedAfterItsTimeout(timeoutMs: Int32) throws {
        let cluster = try TestCluster.ready(nodes: 3)
        let client = try cluster.connect(to: (try cluster.elect() + 1) % 3)
        cluster.cluster.clock.advance(milliseconds: 4_000)
        try client.send(
            CreateTopicsRequest(
                topics: [.init(name: "t", numPartitions: 1, replicationFactor: 1, assignments: [], configs: [])],
                timeoutMs: timeoutMs))
        cluster.run(milliseconds: 100)
        let codes = try client.receive(CreateTopicsResponse.self).topics.map(\.errorCode)
        #expect(codes == (timeoutMs == 3_000 ? [.notController] : [.none]))
    }
}
