import HoldfastBroker
import HoldfastBytes
import HoldfastLogStore
import HoldfastRecords
import HoldfastSimulatedIO
import HoldfastTestCluster
import HoldfastTestSupport
import HoldfastTestTiers
import Testing

@testable import HoldfastNode
@testable import HoldfastQueues
@testable import HoldfastTestRigs

/// Counts the bytes that a leader reads from its disk to deliver a backlog with priorities.
struct BacklogReadTests {
    struct Shape: Sendable {
        var priorities = 32
        var count = 3_000
        var bodyBytes = 1_000
        /// Number of the backlog's messages in one log entry.
        var perEntry = 100
    }

    /// One node whose queue `q` has a backlog on the disk. Messages of another queue lie between its entries.
    private struct Backlog {
        let rig: QueueRig
        let disk: SimulatedDisk
        /// Bodies in the order in which they are due.
        let expected: [String]
        private let readBefore: Int
        private let storedBytes: Int

        init(_ shape: Shape, memory: Int = 256 << 20, before: (QueueRig) throws -> Void = { _ in }) throws {
            let rig = try QueueRig(count: 1) {
                ($0.cacheBytes, $0.queueReadAheadBytes, $0.scrubInterval) = (0, memory, .seconds(3_600))
                $0.log.segmentBytes = 1 << 20
            }
            try before(rig)
            try rig.declare("q", ["x-max-priority": .int32(Int32(shape.priorities - 1))])
            try rig.declare("other")
            var random = SplitMix64(seed: 7)
            let priorities = (0..<shape.count).map { _ in UInt8(random.below(shape.priorities)) }
            let filling = String(repeating: ".", count: shape.bodyBytes)
            for (number, priority) in priorities.enumerated() {
                var properties = MessageProperties()
                properties.priority = priority
                #expect(try rig.manager.publish(try rig.route("\(number)\(filling)", to: "q", properties)))
                if (number + 1) % shape.perEntry == 0 { try rig.publish([filling], to: "other") }
            }
            rig.cluster.run(milliseconds: 100)
            self.rig = rig
            expected = priorities.indices.sorted { (priorities[$1], $0) < (priorities[$0], $1) }
                .map { "\($0)\(filling)" }
            let key = PartitionKey(queue: try #require(try rig.replica.broker.topicNumber(named: "q")))
            storedBytes = Int(try #require(try rig.replica.broker.partition(key)).byteCount)
            disk = try #require(rig.cluster.leader).disk
            readBefore = disk.readByteCount
        }

        /// Bytes read since the last publish, in percent of the backlog's size.
        var readPercent: Int { 100 * (disk.readByteCount - readBefore) / storedBytes }

        /// Lets the consumer take `count` more messages, and returns them.
        func deliver(_ count: Int, to taker: QueueRig.Taker) throws -> [Delivery] {
            taker.room = count
            try rig.manager.wake(taker.queue)
            try #require(rig.cluster.run(until: { taker.room == 0 }))
            return taker.got.suffix(count)
        }
    }

    @Test(
        .slow,
        arguments: [
            Shape(), Shape(priorities: 256), Shape(count: 15_000, bodyBytes: 50, perEntry: 500),
            Shape(count: 1_000, perEntry: 1), Shape(count: 300, bodyBytes: 16_000, perEntry: 10),
            Shape(count: 100, bodyBytes: 50_000, perEntry: 1), Shape(priorities: 1),
        ])
    func aBacklogIsReadOnce(_ shape: Shape) throws {
        let backlog = try Backlog(shape)
        let taker = try backlog.rig.consume("q", room: 0)
        let deliveries = try backlog.deliver(shape.count, to: taker)
        let isInOrder = taker.bodies == backlog.expected
        #expect(isInOrder)
        #expect((50...200).contains(backlog.readPercent))
        try backlog.rig.settle(deliveries, .ack)
        #expect(try backlog.rig.manager.reader.records.cachedBytes == 0)
    }

    @Test(.slow) func aBacklogOfTwiceTheMemoryIsReadTwoOrThreeTimes() throws {
        let memory = 4 << 20
        let backlog = try Backlog(Shape(count: 6_000), memory: memory)
        let taker = try backlog.rig.consume("q", room: 0)
        for _ in 0..<30 {
            try backlog.rig.settle(try backlog.deliver(200, to: taker), .ack)
            #expect(try backlog.rig.manager.reader.records.cachedBytes <= memory)
            #expect(try backlog.rig.manager.checkInvariants() == nil)
        }
        let isInOrder = taker.bodies == backlog.expected
        #expect(isInOrder)
        #expect((150...400).contains(backlog.readPercent))
    }

    /// Another queue begins to read first, so its window is the oldest when the memory becomes full.
    @Test(.slow) func rankedWindowsNeverDisplaceTheWindowsOfOtherQueues() throws {
        let memory = 4 << 20
        let body = String(repeating: ".", count: 100_000)
        func beginToRead(_ name: ByteString, _ rig: QueueRig) throws -> QueueID {
            try rig.declare(name)
            try rig.publish([body, body], to: name)
            let taker = try rig.consume(name, room: 1)
            try #require(rig.cluster.run(until: { taker.room == 0 }))
            return taker.queue
        }
        var first: QueueID = 0
        let backlog = try Backlog(Shape(count: 6_000), memory: memory) { first = try beginToRead("first", $0) }
        let rig = backlog.rig
        let taker = try rig.consume("q", room: 0)
        _ = try backlog.deliver(250, to: taker)
        let records = try rig.manager.reader.records
        try #require(records.cachedBytes > memory / 2)
        for number in 0..<30 {
            let before = records.cachedBytes
            _ = try beginToRead("later \(number)", rig)
            if records.cachedBytes < before { break }
        }
        try #require(records.cachedBytes < memory / 4 * 3)
        let queue = try #require(try rig.manager.registry.queue(first))
        let before = records.cachedBytes
        try rig.manager.reader.evict(queue)
        #expect(before - records.cachedBytes >= body.count)
        _ = try backlog.deliver(5_750, to: taker)
        let isInOrder = taker.bodies == backlog.expected
        #expect(isInOrder)
        #expect(try rig.manager.checkInvariants() == nil)
    }

    /// Urgent messages arrive behind ranked windows, and messages of all priorities return into them.
    @Test(.slow, arguments: [1 << 20, 256 << 20])
    func publishesAndRequeuesDuringTheDeliveriesKeepTheOrder(memory: Int) throws {
        let backlog = try Backlog(Shape(count: 2_000), memory: memory)
        let rig = backlog.rig
        let taker = try rig.consume("q", room: 0)
        var waiting = backlog.expected
        for round in 0..<10 {
            let deliveries = try backlog.deliver(150, to: taker)
            let isInOrder = deliveries.map(\.message.body.text) == Array(waiting.prefix(150))
            try #require(isInOrder, "round \(round)")
            try rig.settle(Array(deliveries[..<100]), .ack)
            try rig.settle(Array(deliveries[100...]), .requeue)
            waiting.removeFirst(100)
            var properties = MessageProperties()
            properties.priority = 31
            #expect(try rig.manager.publish(try rig.route("urgent \(round)", to: "q", properties)))
            rig.cluster.run(milliseconds: 100)
            waiting.insert("urgent \(round)", at: 0)
        }
    }

    /// The held messages are not ready while their neighbours are ranked, so they get no copies.
    @Test(.slow) func requeuedMessagesKeepTheirPlaces() throws {
        let backlog = try Backlog(Shape(), memory: 2 << 20)
        let taker = try backlog.rig.consume("q", room: 0)
        try backlog.rig.settle(try backlog.deliver(1_500, to: taker), .requeue)
        _ = try backlog.deliver(3_000, to: taker)
        let isInOrder = taker.bodies == Array(backlog.expected.prefix(1_500)) + backlog.expected
        #expect(isInOrder)
    }

    @Test func aCopyHasAllThatItsMessageHas() throws {
        let declaration = QueueDeclaration(
            name: QueueName(host: "/", name: "q"), isDurable: true, isAutoDelete: false,
            arguments: ["x-max-priority": .int32(9)], owner: "")
        let queue = LeaderQueue(id: 1, declaration, owner: nil, ReadyMessages(), now: .zero)
        queue.messages.extend(to: 10)
        let message = QueueMessage(
            exchange: "e", routingKey: "key", properties: ByteSlice(utf8: "p"), body: ByteSlice(utf8: "body"))
        let messages = [
            StoredMessage(offset: 5, timestamp: 1, lifetime: nil, priority: nil, message: message),
            StoredMessage(offset: 6, timestamp: 2, lifetime: nil, priority: 200, message: message),
            StoredMessage(
                offset: 8, timestamp: 3, lifetime: 0, priority: 4, isUnreadable: true, message: message,
                history: ByteSlice(utf8: "history")),
        ]
        let window = try #require(RankedWindow(messages[...], offsets: 5..<10, below: 9, in: queue, allowance: 1_000))
        for original in [messages[0], messages[2]] {
            let copy = try #require(window.message(at: original.offset))
            #expect(copy.offset == original.offset && copy.timestamp == original.timestamp && copy.message == message)
            #expect(copy.lifetime == original.lifetime && copy.priority == original.priority)
            #expect(copy.isUnreadable == original.isUnreadable && copy.history == original.history)
        }
        #expect(window.message(at: 6) == nil && window.message(at: 7) == nil)
        #expect([5, 6, 7].map { window.first(withPriority: 9, from: $0) } == [6, 6, 10])
    }
}
