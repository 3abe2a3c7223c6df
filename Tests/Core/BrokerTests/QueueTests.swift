import HoldfastBytes
import HoldfastRecords
import HoldfastTestSupport
import HoldfastTestTiers
import Testing

@testable import HoldfastBroker

extension Leader {
    @discardableResult mutating func declare(_ name: ByteString, host: ByteString = "/") throws -> UInt32 {
        let declaration = QueueDeclaration(
            name: QueueName(host: host, name: name), isDurable: true, isAutoDelete: false, arguments: [:])
        let result = try run(.queues(.declare(declaration, id: topicID(Int(nextIndex)))))
        guard case .topicCreated(let number) = result else { throw TestError("\(result)") }
        return number
    }

    /// Proposes a `QueueUpdate` with one batch for each pair of a queue and a number of messages.
    fileprivate mutating func update(_ messages: [(queue: UInt32, count: Int)] = [], _ steps: [QueueUpdate.Step] = []) {
        let batches = messages.map { QueueBatch(PartitionKey(queue: $0.queue), bytes: batch("m", count: $0.count)) }
        let payload = ByteSlice.joined(admission.updateQueues(batches, steps, index: nextIndex, broker: broker))
        pending.append(LogEntry(index: nextIndex, term: term, timestamp: clock, payload: payload))
        nextIndex += 1
    }

    fileprivate mutating func settle(_ queue: UInt32, _ ranges: Range<Int64>..., deliveredLimit: Int64 = 0) throws {
        var step = QueueUpdate.Step(queue: queue)
        for range in ranges { step.settled.insert(range) }
        step.deliveredLimit = deliveredLimit
        update([], [step])
        try apply()
    }

    fileprivate func logStart(_ queue: UInt32) -> Int64? {
        broker.partition(PartitionKey(queue: queue))?.logStartOffset
    }

    fileprivate func view(_ queue: UInt32) throws -> ReadyMessages {
        let partition = try #require(broker.partition(PartitionKey(queue: queue)))
        return ReadyMessages(try #require(broker.queue(ofTopic: queue)), partition, term: term)
    }
}

struct QueueTests {
    @Test(.slow, arguments: [(60, 6), (400, 6), (600, 250)]) func offsetRangesAgreeWithASet(size: Int, length: Int)
        throws
    {
        var random = SplitMix64(seed: 1)
        var ranges = OffsetRanges()
        var twin: Set<Int64> = []
        for _ in 0..<1_500 {
            let start = Int64(random.below(size))
            let range = start..<start + Int64(random.below(length))
            #expect(ranges.count(in: range) == Int64(range.count { twin.contains($0) }))
            #expect(ranges.first(from: start) == twin.filter { $0 >= start }.min())
            #expect(ranges.firstAbsent(from: start) == (start...).first { !twin.contains($0) })
            switch random.below(3) {
            case 0:
                ranges.insert(range)
                twin.formUnion(range)
            case 1:
                ranges.remove(range)
                twin.subtract(range)
            default:
                let offset = random.happens(50) ? twin.min() ?? start : start
                ranges.remove(offset)
                twin.remove(offset)
            }
            #expect(ranges.ranges.flatMap { $0 } == twin.sorted() && ranges.count == Int64(twin.count))
            #expect(Array(ranges.ranges).isAscending { $0.upperBound < $1.lowerBound })
            #expect(ranges.first == twin.min() && ranges.last == twin.max())
            #expect(ranges.complement(in: range).ranges.flatMap { $0 } == range.filter { !twin.contains($0) })
            #expect(ranges.complement(in: 0..<999).complement(in: 0..<999) == ranges)
        }
    }

    @Test func offsetRangesStayShortHoweverManyGapsTheyHave() {
        var (regular, irregular, random) = (OffsetRanges(), OffsetRanges(), SplitMix64(seed: 1))
        for offset in Int64(0)..<6_400 {
            if offset % 2 == 0 { regular.insert(offset..<offset + 1) }
            if random.happens(50) { irregular.insert(offset..<offset + 1) }
        }
        #expect(regular.spanCount == 1 && regular.count(in: 3..<6_000) == 2_998 && irregular.spanCount == 100)
        #expect(regular.first(from: 127) == 128 && regular.firstAbsent(from: 128) == 129)
        regular.insert(0..<Int64.max)
        #expect(Array(regular.ranges) == [0..<Int64.max] && regular.count == .max)
    }

    @Test func namesOfTopicsTellAllQueuesApart() throws {
        #expect(QueueName(host: "/", name: "a.b-c_1").topicName == "a.b-c_1")
        #expect(QueueName(host: "/", name: "a/b é%").topicName == "a%2Fb%20%C3%A9%25")
        #expect(QueueName(host: "/x", name: "b").topicName == "%2Fx/b")
        var leader = Leader()
        let long = ByteString([UInt8](repeating: 0xff, count: 255))
        for name in ["a.b", "a_b", "\u{e9}", "e\u{301}", long] { try leader.declare(name) }
        let number = try leader.declare(long, host: long)
        #expect(leader.broker.topicNumber(named: QueueName(host: long, name: long).topicName) == number)
        #expect(try Broker(snapshot: .joined(leader.broker.encodeSnapshot())).queueCount == 6)
    }

    @Test func theLogStartIsTheFirstUnsettledOffset() throws {
        var leader = Leader()
        let queue = try leader.declare("q")
        leader.update([(queue, 4), (queue, 6)])
        try leader.settle(queue, 1..<3, 5..<6, 9..<50)
        #expect(leader.logStart(queue) == 0)
        #expect(leader.broker.queue(ofTopic: queue).map { Array($0.settled.ranges) } == [1..<3, 5..<6, 9..<10])
        try leader.settle(queue, 0..<1)
        #expect(leader.logStart(queue) == 3)
        try leader.run(.records(.delete(PartitionKey(queue: queue), before: 5)))
        #expect(leader.logStart(queue) == 6)
        let restored = try Broker(snapshot: .joined(leader.broker.encodeSnapshot()))
        #expect(restored.queue(ofTopic: queue).map { Array($0.settled.ranges) } == [9..<10])
        #expect(restored.digest() == leader.broker.digest())
    }

    @Test(arguments: [0, 1, 2]) func aMoveSettlesOnlyIfATargetIsLeft(deleted: Int) throws {
        var leader = Leader()
        let source = try leader.declare("source")
        let targets = [try leader.declare("one"), try leader.declare("two")]
        leader.update([(source, 1)])
        for target in targets.prefix(deleted) { _ = leader.propose(.topics(.delete(target))) }
        var step = QueueUpdate.Step(queue: source)
        step.moves = [QueueUpdate.Move(targets: targets)]
        step.moves[0].offsets.insert(0..<1)
        leader.update(targets.map { ($0, 1) }, [step])
        try leader.apply()
        #expect(leader.logStart(source) == (deleted == 2 ? 0 : 1))
    }

    @Test func kafkaRecordsAndMessagesShareTheOffsets() throws {
        var leader = Leader()
        let key = PartitionKey(queue: try leader.declare("q"))
        leader.update([(key.topic, 2)])
        _ = leader.admit(batch("kafka"), key)
        leader.seal()
        leader.update([(key.topic, 1)])
        #expect(try leader.apply().allSatisfy { $0 == .produced(rejected: []) })
        #expect(try leader.consume(key).map(\.value?.text) == ["m.0", "m.1", "kafka.0", "m.0"])
    }

    @Test func deletedQueuesLeaveNothingBehind() throws {
        var leader = Leader()
        leader.admission.pendingLimit = 4
        let lasting = try leader.declare("lasting")
        for _ in 0..<20 {
            let queue = try leader.declare("q")
            leader.update([(lasting, 1)])
            leader.update([(queue, 1), (lasting, 1)])
            #expect(try leader.apply().allSatisfy { $0 == .produced(rejected: []) })
            try leader.run(.topics(.delete(queue)))
        }
        #expect(leader.admission.pending.count == 4 && leader.broker.directory.deletedTopics.isEmpty)
    }

    @Test func noSettingRemovesMessages() throws {
        var leader = Leader()
        let queue = try leader.declare("q")
        let change = ConfigChange(name: "retention.ms", value: "1")
        let configure = TopicCommand.configure(topic: queue, changes: [change], replacesAll: false)
        #expect(try leader.run(.topics(configure)) == .refused(.topicIsQueue))
        #expect(try leader.run(.topics(.addPartitions(topic: queue, total: 2))) == .refused(.topicIsQueue))
        let defaults = [("log.retention.ms", "1"), ("log.cleanup.policy", "compact")].map(ConfigChange.init)
        try leader.run(.configuration(.set(.brokers, changes: defaults, replacesAll: true)))
        let settings = leader.broker.settings(ofTopic: queue)
        #expect(settings.retentionMilliseconds == -1 && !settings.compacts)
    }

    @Test func attemptsAgreeWithADictionary() throws {
        var (table, twin, random) = (AttemptTable(), [Int64: UInt32](), SplitMix64(seed: 4))
        for _ in 0..<1_000 {
            let (start, count) = (Int64(random.below(40)), UInt32(random.below(3)))
            let range = start..<start + Int64(random.below(9))
            if count == 0 { table.remove(range) } else { table.set(Attempt(range, count: count, due: 5)) }
            for offset in range { twin[offset] = count == 0 ? nil : count }
            #expect((0..<50).allSatisfy { table[$0]?.count == twin[$0] })
            #expect(table.ranges.count == twin.count { twin[$0.key - 1] != $0.value })
            let found = table.parts(in: 10..<30).flatMap(\.offsets)
            #expect(table.messageCount == twin.count && found == (10..<30).filter { twin[$0] != nil })
        }
    }

    @Test func onlyUnsettledMessagesHaveAttempts() throws {
        var leader = Leader()
        let queue = try leader.declare("q")
        leader.update([(queue, 10)])
        try leader.settle(queue, 0..<1, 3..<4, deliveredLimit: 10)
        var step = QueueUpdate.Step(queue: queue)
        step.attempts.set(Attempt(0..<50, count: 2, due: 7))
        step.settled.insert(6..<7)
        leader.update([], [step])
        try leader.apply()
        try leader.reload()
        #expect(leader.broker.queue(ofTopic: queue)?.attempts.ranges.map(\.offsets) == [1..<3, 4..<6, 7..<10])
        try leader.run(.records(.delete(PartitionKey(queue: queue), before: 5)))
        #expect(leader.broker.queue(ofTopic: queue)?.attempts[5] == Attempt(5..<6, count: 2, due: 7))
        var view = try leader.view(queue)
        #expect(view.deliver(.init(offset: 5, size: 0, priority: 0)).attempts.failures == 2)
        #expect(leader.broker.attemptCount == 2)
        try leader.run(.topics(.delete(queue)))
        #expect(leader.broker.attemptCount == 0)
    }

    @Test func noLookupFindsAnInternalQueue() throws {
        var leader = Leader()
        for name: ByteString in ["q", "q", "r"] { #expect(try leader.run(.queues(.declareInternal(name))) == .done) }
        let visible = try leader.declare("q", host: "")
        try leader.reload()
        let broker = leader.broker
        #expect(broker.internalQueue(named: "q") == PartitionKey(queue: 0) && broker.storedTopicNumbers == [2, 0, 1])
        #expect(broker.topicNumbers == [visible] && broker.topicNumber(named: "/q") == visible)
        #expect(broker.topicNumber(named: "/r") == nil && broker.topicNumber(id: .zero) == nil)
        #expect(broker.topic(number: 0) == nil && broker.name(ofTopic: 0) == nil && broker.isQueue(topic: 0) == nil)
        #expect([broker.topicCount, broker.queueCount, broker.partitionCount] == [1, 1, 1])
        #expect(try leader.run(.topics(.delete(0))) == .refused(.unknownTopic))
    }

    @Test func aNewLeaderFlagsWhatMayHaveBeenDelivered() throws {
        var leader = Leader()
        let queue = try leader.declare("q")
        leader.update([(queue, 4)])
        try leader.settle(queue, 1..<2, deliveredLimit: 6)
        leader.changeTerm()
        leader.update([(queue, 3)])
        try leader.apply()
        var view = try leader.view(queue)
        var flags: [Bool] = []
        while let offset = view.next, view.mayDeliver(offset) {
            flags.append(view.deliver(.init(offset: offset, size: 0, priority: 0)).isRedelivered)
        }
        #expect(flags == [true, true, true, false, false], "offsets 0, 2 and 3 are older than the term")
        let now = Instant.zero + .seconds(5)
        #expect(view.next == 6 && view.raiseDeliveredLimit(now: now) == 22 && view.raiseDeliveredLimit(now: now) == nil)
    }

    /// One message is committed in each millisecond, and a commit takes 100.
    @Test func deliveriesKeepUpWithEvenlySpacedMessages() throws {
        var leader = Leader()
        let queue = try leader.declare("q")
        var view = try leader.view(queue)
        var raises = Deque<(limit: Int64, committedAt: Int)>()
        var lateMessages: Int64 = 0
        for time in 0..<1_500 {
            leader.update([(queue, 1)])
            if let raise = raises.first, raise.committedAt <= time {
                try leader.settle(queue, 0..<0, deliveredLimit: raises.removeFirst().limit)
            }
            try leader.apply()
            let partition = try #require(leader.broker.partition(PartitionKey(queue: queue)))
            view.update(try #require(leader.broker.queue(ofTopic: queue)), partition)
            while let offset = view.next, view.mayDeliver(offset) {
                _ = view.deliver(.init(offset: offset, size: 0, priority: 0))
            }
            if let limit = view.raiseDeliveredLimit(now: .zero + .milliseconds(time)) {
                raises.append((limit, time + 100))
            }
            if time >= 1_000 { lateMessages += view.ready.count }
        }
        #expect(lateMessages == 0 && raises.last?.limit ?? 0 < 2_500)
    }

    @Test func theOldestMessageGoesFirstWhileTheGapsTakeTooMuchMemory() {
        var (view, random) = (ReadyMessages(), SplitMix64(seed: 2))
        let messages = (Int64(0)..<2_000).map {
            ReadyMessages.Summary(offset: $0, size: 0, priority: UInt8(random.below(2)))
        }
        view.usePriorities(saved: nil)
        view.maximumSpans = 8
        view.extend(to: 2_000)
        while let offset = view.nextToRank { view.rank(messages[Int(offset)]) }
        while let offset = view.next {
            if view.confirmNext(messages[Int(offset)]) { view.take(messages[Int(offset)]) }
            #expect(view.ready.spanCount <= 10)
        }
    }

    @Test func anIndexOfPrioritiesSurvivesEncoding() throws {
        var step = QueueUpdate.Step(queue: 0)
        step.priorities = PriorityIndex()
        step.priorities?.extend(to: 9)
        step.priorities?.read(0..<1, priority: 3)
        let delivery = QueueUpdate(steps: [step])
        #expect(try QueueUpdate(payload: delivery.encode(), at: delivery.table.level) == delivery)
    }

    @Test func higherPrioritiesGoFirstAndReturnedMessagesKeepTheirPlace() {
        let messages = [0, 2, 1, 2, 0].enumerated().map {
            ReadyMessages.Summary(offset: Int64($0.offset), size: 10, priority: UInt8($0.element))
        }
        var view = ReadyMessages()
        view.usePriorities(saved: nil)
        view.extend(to: 5)
        while let offset = view.nextToRank { view.rank(messages[Int(offset)]) }
        while let offset = view.nextToMeasure { view.measure(messages[Int(offset)]) }
        _ = view.deliver(messages[1])
        #expect(view.measured == (4, 40))
        view.requeue(messages[1])
        var order: [String] = []
        while let offset = view.next {
            order.append("\(offset)" + (view.deliver(messages[Int(offset)]).isRedelivered ? " again" : ""))
        }
        #expect(order == ["1 again", "3", "2", "0", "4"] && view.measured == (0, 0))
    }
}
