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

struct ConsistentHashTests {
    private static func declare(_ arguments: FieldTable = [:]) -> ByteSlice {
        .methods(.exchangeDeclare(name: "e", type: "x-consistent-hash", arguments: arguments))
    }

    private static func bind(_ queue: ByteString, _ weight: ByteString) -> ByteSlice {
        .methods(.queueBind(queue: queue, exchange: "e", key: weight))
    }

    @Test func keysFollowTheWeightsAndMoveOnlyWithTheirBinding() throws {
        let cluster = try AMQPCluster()
        let client = try cluster.connect(declaring: "a", "b", "c")
        try client.call(Self.declare(), Self.bind("a", "1"), Self.bind("b", "3"), Self.bind("c", "6"))
        func routes() throws -> [QueueID] {
            let table = cluster.gateway.hub.broker.routing
            let exchange = try #require(table[QueueName(host: "/", name: "e")])
            var router = Router(maximumSteps: 100)
            return (0..<1000).flatMap {
                router.route(from: exchange, keys: [ByteString("\($0)")], headers: nil, table).queues
            }
        }
        let before = try routes()
        // The numbers are exact, because no build may change the hash.
        #expect((0..<3).map { queue in before.count { $0 == queue } } == [114, 296, 590])
        try client.call(.methods(.queueDelete(name: "b", ifUnused: false, ifEmpty: false)))
        #expect(try zip(before, routes()).count { $0 == 1 ? $1 != 1 : $0 == $1 } == 1000)
    }

    @Test func onlyTheFirstMessageVisitsTheBindings() throws {
        let cluster = try AMQPCluster()
        let client = try cluster.connect(declaring: "a")
        try client.call(Self.declare())
        for weight in 1...100 { try client.call(Self.bind("a", "\(weight)")) }
        let table = cluster.gateway.hub.broker.routing
        let exchange = try #require(table[QueueName(host: "/", name: "e")])
        var router = Router(maximumSteps: 1000)
        let steps = (0..<2).map { _ in router.route(from: exchange, keys: ["k"], headers: nil, table).steps }
        #expect(steps[0] > 200 && steps[1] < 25)
    }

    @Test func aModulusHashGivesEachBindingOneShare() throws {
        let client = try AMQPCluster().connect(declaring: "a", "b")
        try client.call(.methods(.exchangeDeclare(name: "e", type: "x-modulus-hash")))
        #expect(try client.call(.publish("none", by: "e", isMandatory: true)).map(\.body) == ["none"])
        try client.call(Self.bind("b", "first"), Self.bind("a", "second"), Self.bind("b", "third"))
        try client.call(.joined((0..<12).map { .publish("\($0)", to: ByteString("\($0)"), by: "e") }))
        // The keys are exact, because no build may change the hash.
        #expect(try client.drain("a") == ["3", "8", "10"])
        #expect(try client.drain("b") == ["0", "1", "2", "4", "5", "6", "7", "9", "11"])
    }

    @Test(.slow, arguments: ["user", "message_id", "correlation_id", "timestamp"] as [ByteString])
    func aHeaderOrPropertyReplacesTheKey(name: ByteString) throws {
        let client = try AMQPCluster().connect(declaring: "a", "b")
        try client.call(Self.declare([name == "user" ? "hash-header" : "hash-property": .text(name)]))
        try client.call(Self.bind("a", "1"), Self.bind("b", "1"), .publish("none", by: "e"))
        for number in 0..<20 {
            let value = number / 2
            client.send(
                .publish("\(value)", to: ByteString("\(number)"), by: "e") {
                    switch name {
                    case "user": $0.headers = [name: number % 2 == 0 ? .int8(Int8(value)) : .int64(Int64(value))]
                    case "message_id": $0.messageID = ByteString("\(value)")
                    case "correlation_id": $0.correlationID = ByteString("\(value)")
                    default: $0.timestamp = UInt64(value)
                    }
                })
        }
        let (a, b) = (try client.drain("a"), try client.drain("b"))
        #expect(a.count + b.count == 21 && min(a.count, b.count) > 1 && Set(a).isDisjoint(with: b))
    }

    @Test func invalidDeclarationsAreRefused() throws {
        let cluster = try AMQPCluster()
        try cluster.connect(declaring: "q").call(Self.declare())
        for bad in [
            Self.bind("q", "a"), Self.bind("q", "0"), Self.bind("q", "-1"), Self.declare(["hash-property": .text("x")]),
            Self.declare(["hash-property": .text("timestamp"), "hash-header": .text("x")]),
        ] {
            #expect(try cluster.connect().ending(after: bad) == "channel 406")
        }
    }
}
