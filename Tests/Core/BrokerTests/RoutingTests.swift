import HoldfastBytes
import HoldfastRecords
import HoldfastTestSupport
import HoldfastTestTiers
import Testing

@testable import HoldfastBroker

struct RoutingTests {
    private var leader = Leader()
    private var router = Router(maximumSteps: 250_000)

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

    @Test mutating func aFullIndexFreesOnlyAsManyBindingsAsItMust() throws {
        try declare("x", .direct)
        try declare("y", .direct)
        for number in 0..<100 { try bind("x", "k\(number)", to: .exchange("y")) }
        var index = leader.broker.routing.bindings
        let hadRoom = index.makeRoom(limit: 100)
        index.remove(exchange: Self.name("x"))
        let hasRoom = index.makeRoom(limit: 100)
        #expect(!hadRoom && hasRoom && index.count == 99)
    }

    /// The rule of topic exchanges, written as its definition.
    private func matches(_ pattern: ArraySlice<String>, _ words: ArraySlice<String>) -> Bool {
        guard let part = pattern.first else { return words.isEmpty }
        if part == "#" { return (0...words.count).contains { matches(pattern.dropFirst(), words.dropFirst($0)) } }
        return (part == words.first || part == "*" && !words.isEmpty) && matches(pattern.dropFirst(), words.dropFirst())
    }

    /// Binds the queues 0, 1, … to a standard exchange. Missing queues are declared.
    private mutating func bindAll(_ exchange: ByteString, _ bindings: [(key: String, arguments: FieldTable)]) throws {
        for (number, (key, arguments)) in bindings.enumerated() {
            let binding = Binding(key: ByteString(key), destination: .queue(QueueID(number)), arguments: arguments)
            if number >= leader.broker.queueCount { _ = try leader.declare(ByteString("q\(number)")) }
            #expect(try leader.run(.routing(.bind(source: Self.name(exchange), binding))) == .done)
        }
    }

    private mutating func route(_ exchange: ByteString, key: String, headers: FieldTable?) throws -> Router.Targets {
        let table = leader.broker.routing
        let source = try #require(table[Self.name(exchange)])
        return router.route(from: source, keys: [ByteString(key)], headers: headers, table)
    }

    @Test(.slow) mutating func topicPatternsAgreeWithTheirDefinition() throws {
        var random = SplitMix64(seed: 2)
        func words(_ choices: [String]) -> [String] {
            let words = (0..<random.below(6)).map { _ in choices[random.below(choices.count)] }
            return words == [""] ? [] : words
        }
        let patterns = (0..<400).map { _ in words(["a", "b", "*", "#", "#a", "", "a-"]) }
        try bindAll("amq.topic", patterns.map { ($0.joined(separator: "."), [:]) })
        for _ in 0..<200 {
            let key = words(["a", "b", "#", "*", "", "a-"])
            let expected = patterns.indices.filter { matches(patterns[$0][...], key[...]) }.map { QueueID($0) }
            let found = try route("amq.topic", key: key.joined(separator: "."), headers: nil).queues
            #expect(found == expected, "\(key)")
        }
    }

    @Test mutating func headersAreMatchedAsXMatchSays() throws {
        let modes: [ByteString] = ["all", "any", "all-with-x", "any-with-x"]
        let tables = modes.map { ["x-match": .text($0), "a": .int32(1), "b": .void, "x-c": .text("c")] as FieldTable }
        try bindAll("amq.match", tables.map { ("", $0) })
        let cases: [(FieldTable, [QueueID])] = [
            (["a": .int64(1), "b": .text("any value")], [0, 1, 3]),
            (["a": .int32(1), "b": .void, "x-c": .text("c")], [0, 1, 2, 3]),
            (["a": .int32(2), "b": .bool(false)], [1, 3]), (["x-c": .text("c")], [3]), ([:], []),
        ]
        for (headers, expected) in cases {
            let found = try route("amq.match", key: "", headers: headers).queues
            #expect(found == expected)
        }
    }

    @Test(.slow) mutating func theIndexOfHeadersFindsWhatTryingEachBindingFinds() throws {
        var random = SplitMix64(seed: 3)
        func table(_ count: Int) -> FieldTable {
            let values: [FieldValue] = [
                .void, .int8(1), .int64(1), .text("1"), .bool(true), .double(bits: 1), .array([]),
            ]
            var table = FieldTable()
            for _ in 0..<random.below(count) { table[ByteString("h\(random.below(14))")] = values[random.below(7)] }
            return table
        }
        let bindings = (0..<300).map { number -> (String, FieldTable) in
            var arguments = table(number % 10 == 0 ? 30 : 4)
            arguments["x-match"] = .text(number % 2 == 0 ? "any" : "all")
            return ("", arguments)
        }
        try bindAll("amq.match", bindings)
        for _ in 0..<100 {
            let headers = table(10)
            let expected = bindings.indices.filter { HeadersRule(bindings[$0].1).matches(MessageHeaders(headers)) }
            let found = try route("amq.match", key: "", headers: headers).queues
            #expect(found == expected.map { QueueID($0) })
        }
    }

    @Test(.slow) mutating func theCostOfRoutingDoesNotGrowWithTheBindings() throws {
        try bindAll("amq.topic", (0..<3_000).map { ("*.\($0).#", [:]) })
        try bindAll("amq.match", (0..<3_000).map { ("", ["kind": .text("order"), "shop": .int32(Int32($0))]) })
        let byKey = try route("amq.topic", key: "order.77.new", headers: nil)
        let byHeaders = try route("amq.match", key: "", headers: ["kind": .text("order"), "shop": .int32(77)])
        #expect(byKey.queues == [77] && byKey.steps < 300 && byHeaders.queues == [77] && byHeaders.steps < 300)
    }

    @Test(.slow) mutating func bindingsThatShareFewValuesCostOnlyWhatMatches() throws {
        func headers(_ number: Int32) -> FieldTable {
            ["a": .int32(number % 15), "b": .int32(number / 15 % 15), "c": .int32(number / 225)]
        }
        try bindAll("amq.match", (0..<3_375).map { ("", headers($0)) })
        let found = try route("amq.match", key: "", headers: headers(1_234))
        #expect(found.queues == [1_234] && found.steps < 300)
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

    @Test(.slow) mutating func routingByManyKeysAndBindingsIsGivenUp() throws {
        let topic = try #require(leader.broker.routing[Self.name("amq.topic")])
        try bindAll("amq.topic", Array(repeating: ("k", [:]), count: 3_000))
        for count in [10, 1_000] {
            let keys = [ByteString](repeating: "k", count: count)
            let targets = router.route(from: topic, keys: keys, headers: nil, leader.broker.routing)
            #expect(targets.isOverBudget == (count > 10))
        }
    }

    @Test mutating func manyBindingsEndAtOnceAndAreFreedInSteps() throws {
        let queue = QueueID(try leader.declare("q"))
        try declare("e", .direct)
        for key in 0..<100 { try bind("e", ByteString("\(key)"), to: .queue(queue)) }
        try leader.run(.routing(.delete(Self.name("e"), ifUnused: false)))
        try declare("e", .direct)
        try bind("e", "99", to: .queue(queue))
        #expect(try route("e", "98").isEmpty && route("e", "99") == [queue])
        try leader.run(.topics(.delete(UInt32(queue))))
        #expect(try route("e", "99").isEmpty && leader.broker.routing.bindings.count > 50)
        var swept = leader.broker
        swept.sweepBindings(limit: 1_000)
        #expect(swept.routing.bindings.count == 0 && swept.digest() == leader.broker.digest())
        #expect(try leader.run(.routing(.delete(Self.name("e"), ifUnused: true))) == .done)
    }

    @Test mutating func bindingsEndWithTheirDestination() throws {
        let queue = try leader.declare("q")
        try declare("e", .fanout)
        try bind("amq.topic", "a.#", to: .queue(QueueID(queue)))
        try bind("amq.topic", "#", to: .exchange("e"))
        #expect(try route("amq.topic", "a.b") == [QueueID(queue)])
        let restored = try Broker(snapshot: .joined(leader.broker.encodeSnapshot()))
        #expect(restored.digest() == leader.broker.digest() && restored.routing.bindings.count == 2)
        #expect(restored.usage(of: .routing) == leader.broker.usage(of: .routing))
        try leader.run(.topics(.delete(queue)))
        #expect(try route("amq.topic", "a.b").isEmpty, "the remembered result is forgotten")
        try leader.run(.routing(.delete(Self.name("e"), ifUnused: false)))
        #expect(leader.broker.routing.bindings.count == 0)
        #expect(try bind("amq.topic", "", to: .queue(QueueID(queue))) == .refused(.unknownTopic))
        #expect(try bind("e", "", to: .exchange("amq.topic")) == .refused(.unknownExchange))
    }
}
