import HoldfastAMQPGateway
import HoldfastAMQPMessages
import HoldfastAMQPWire
import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastNode
import HoldfastRecords
import HoldfastTestGateways
import HoldfastTestSupport
import HoldfastTestTiers
import Testing

/// A device sends all its reports with one id. The window of the queue `q` is a second.
struct ReportTests {
    private let cluster: AMQPCluster
    private let client: AMQPClient

    init() throws {
        cluster = try AMQPCluster()
        client = try cluster.connect(declaring: "holdfast.spool.test")
        try client.declare("q", [], ["x-dedup-window-ms": .int32(1_000)])
        let arguments: FieldTable = ["x-delayed-type": .text("direct")]
        try client.call(.methods(.exchangeDeclare(name: "later", type: "x-delayed-message", arguments: arguments)))
        try client.call(.methods(.queueBind(queue: "q", exchange: "later", key: "q")))
    }

    private func report(_ body: String, delay: Int32? = nil) -> ByteSlice {
        .publish(body, to: "q", by: delay == nil ? "" : "later") {
            ($0.messageID, $0.headers) = ("device-7", delay.map { ["x-delay": .int32($0)] })
        }
    }

    @Test(.slow) func reportsThatAreDueTogetherAreNotDuplicates() throws {
        for (body, delay) in [("a", 7_000), ("b", 4_000), ("c", 1_000)] as [(String, Int32)] {
            try client.call(report(body, delay: delay), report(body, delay: delay))
            cluster.nodes.run(milliseconds: 3_000)
        }
        #expect(try client.drain().sorted() == ["a", "b", "c"])
    }

    @Test(.slow, arguments: [nil, 1_000] as [Int32?]) func aSpoolsReportsAreComparedByItsTimes(delay: Int32?) throws {
        let now = cluster.gateway.hub.agreedMilliseconds
        let times = Outbox.value(ofTimes: [now - 9_000, now - 8_500, now - 6_000, now - 3_000])
        let progress = ByteSlice.publish("", to: "holdfast.spool.test") {
            $0.headers = [Outbox.outcomeHeader: .void, Outbox.timesHeader: times]
        }
        let reports = ["a", "repeat", "b", "c"].map { report($0, delay: delay) }
        try client.call(.methods(.txSelect), .joined(reports), progress, .methods(.txCommit))
        cluster.nodes.run(milliseconds: 1_500)
        #expect(try cluster.connect().drain() == ["a", "b", "c"])
    }
}
