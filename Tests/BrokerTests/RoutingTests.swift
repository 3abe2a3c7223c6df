import Bytes
import Records
import TestSupport
import Testing

@testable import Broker

struct RoutingTests {
    private var leader = Leader()
    private var router = Router()

    private static func name(_ name: ByteString) -> QueueName { QueueName(host: "/", name: name) }

    private mutating func declare(_ name: ByteString, _ type: ExchangeType, alternate: ByteString? = nil) throws {
        let declaration = ExchangeDeclaration(
            name: Self.name(name), type: type, isDurable: true, isAutoDelete: false, isInternal: false,
            arguments: alternate.map { ["alternate-exchange": .text($0)] } ?? [:])
        #expect(try leader.run(.routing(.declare(declaration))) == .done)
    }

    @discardableResult private mutating func bind(
        _ source: ByteString, _ key: ByteString, to destination: Binding.Destination
    ) throws -> ApplyResult {
        let binding = Binding(key: key, destination: destination, arguments: [:])
        return try leader.run(.routing(.bind(source: Self.name(source), binding)))
    }

    private mutating func route(_ exchange: ByteString, _ keys: ByteString...) throws -> [QueueID] {
        let table = leader.broker.routing
        return router.route(from: try #require(table[Self.name(exchange)]), keys: keys, headers: nil, table).queues
    }

    /// The rule of topic exchanges, written as its definition.
    private func matches(_ pattern: ArraySlice<String>, _ words: ArraySlice<String>) -> Bool {
        guard let part = pattern.first else { return words.isEmpty }
        if part == "#" { return (0...words.count).contains { matches(pattern.dropFirst(), words.dropFirst($0)) } }
        return (part == words.first || part == "*" && !words.isEmpty) && matches(pattern.dropFirst(), words.dropFirst())
    }

    @Test func topicPatternsAgreeWithTheirDefinition() {
        var random = SplitMix64(seed: 2)
        var matched = 0
        for _ in 0..<5_000 {
            let pattern = (0..<random.below(6)).map { _ in ["a", "b", "*", "#", "#a"][random.below(5)] }
            let words = (0..<random.below(6)).map { _ in ["a", "b", "#"][random.below(3)] }
            let key = ByteString(pattern.joined(separator: "."))
            let binding = Binding(key: key, destination: .queue(0), arguments: [:])
            let isMatch = binding.matches(topic: ByteString(words.joined(separator: ".")))
            #expect(isMatch == matches(pattern[...], words[...]), "\(pattern) \(words)")
            if isMatch { matched += 1 }
        }
        #expect(matched > 500)
    }

    @Test func headersAreMatchedAsXMatchSays() {
        func modes(_ headers: FieldTable) -> [Bool] {
            ["all", "any", "all-with-x", "any-with-x"].map {
                let mode = FieldValue.text(ByteString($0))
                let arguments: FieldTable = ["x-match": mode, "a": .int32(1), "b": .void, "x-c": .text("c")]
                return Binding(key: "", destination: .queue(0), arguments: arguments).matches(headers)
            }
        }
        #expect(modes(["a": .int64(1), "b": .text("any value")]) == [true, true, false, true])
        #expect(modes(["a": .int32(1), "b": .void, "x-c": .text("c")]) == [true, true, true, true])
        #expect(modes(["a": .int32(2), "b": .bool(false)]) == [false, true, false, true])
        #expect(modes(["x-c": .text("c")]) == [false, false, false, true])
    }

    @Test mutating func eachQueueGetsOneCopyThoughExchangesFormACycle() throws {
        let queues = [QueueID(try leader.declare("one")), QueueID(try leader.declare("two"))]
        try declare("direct", .direct, alternate: "rest")
        try declare("fan", .fanout)
        try declare("rest", .fanout, alternate: "direct")
        #expect(try route("direct", "other").isEmpty)
        try bind("direct", "k", to: .exchange("fan"))
        try bind("direct", "k", to: .queue(queues[0]))
        try bind("fan", "", to: .exchange("direct"))
        try bind("fan", "", to: .queue(queues[0]))
        try bind("rest", "", to: .queue(queues[1]))
        #expect(try route("direct", "k", "other") == [queues[0]])
        #expect(try route("direct", "other") == [queues[1]])
        #expect(try route("fan", "other") == queues)
    }

    @Test mutating func routingByManyKeysAndBindingsIsGivenUp() throws {
        let topic = try #require(leader.broker.routing[Self.name("amq.topic")])
        for id in 0..<3_000 as Range<QueueID> {
            router.bind(topic.declaration.name, Binding(key: "k", destination: .queue(id), arguments: [:]))
        }
        for count in [100, 1_000] {
            let keys = [ByteString](repeating: "k", count: count)
            let targets = router.route(from: topic, keys: keys, headers: nil, leader.broker.routing)
            #expect(targets.isGivenUp == (count > 100))
        }
    }

    @Test mutating func bindingsEndWithTheirDestination() throws {
        let queue = try leader.declare("q")
        try declare("e", .fanout)
        try bind("amq.topic", "a.#", to: .queue(QueueID(queue)))
        try bind("amq.topic", "#", to: .exchange("e"))
        #expect(try route("amq.topic", "a.b") == [QueueID(queue)])
        let restored = try Broker(snapshot: .joined(leader.broker.encodeSnapshot()))
        #expect(restored.routing.exchanges == leader.broker.routing.exchanges && restored.routing.bindingCount == 2)
        try leader.run(.topics(.delete(queue)))
        #expect(try route("amq.topic", "a.b").isEmpty, "the remembered result is forgotten")
        try leader.run(.routing(.delete(Self.name("e"), ifUnused: false)))
        #expect(leader.broker.routing.bindingCount == 0)
        #expect(try bind("amq.topic", "", to: .queue(QueueID(queue))) == .refused(.unknownTopic))
        #expect(try bind("e", "", to: .exchange("amq.topic")) == .refused(.unknownExchange))
    }
}
