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

/// A message for several queues is stored once.
struct SharedBatchTests {
    private let names = (0..<8).map { ByteString("q\($0)") }

    private func body(_ number: Int, bytes: Int = 8_000) -> String {
        "\(number)" + String(repeating: "-", count: bytes)
    }

    /// Binds the queues `names` to `amq.fanout`. Each queue begins at another offset.
    private func fanOut(
        nodes: Int = 1, _ arguments: FieldTable = [:], _ change: (inout NodeSettings) -> Void = { _ in }
    ) throws -> QueueRig {
        let rig = try QueueRig(count: nodes) {
            ($0.rewriteCheckInterval, $0.cacheBytes, $0.snapshotIntervalBytes) = (.milliseconds(200), 0, 128 << 10)
            ($0.rewriteStepBytes, $0.maximumIndexCheckpoints) = (20_000, 4)
            change(&$0)
        }
        for (number, name) in names.enumerated() {
            try rig.declare(name, arguments)
            try rig.bind(name, to: "amq.fanout")
            try rig.publish(Array(repeating: "earlier", count: number), to: name)
            _ = try rig.drain(name)
        }
        try rig.declare("other")
        return rig
    }

    private func publish(_ bodies: [String], _ rig: QueueRig) throws {
        for body in bodies { #expect(try rig.manager.publish(try rig.route(body, to: "", by: "amq.fanout"))) }
        rig.cluster.settle()
    }

    /// Writes a segment's worth of bytes that nobody needs afterwards.
    private func fillSegment(_ rig: QueueRig) throws {
        try rig.publish([body(0, bytes: 50_000)], to: "other")
        _ = try rig.drain("other")
    }

    private func written(_ rig: QueueRig, by work: () throws -> Void) throws -> UInt64 {
        let before = try rig.replica.metrics.proposedBytes
        try work()
        rig.cluster.settle()
        return try rig.replica.metrics.proposedBytes - before
    }

    /// Size of the distinct ranges of the log that the queues refer to, in bytes.
    private func storedBytes(_ rig: QueueRig) throws -> Int {
        var lengths: [[Int]: Int] = [:]
        for name in names {
            let key = PartitionKey(queue: try #require(try rig.replica.broker.topicNumber(named: name)))
            let partition = try #require(try rig.replica.broker.partition(key))
            for offset in partition.logStartOffset..<partition.endOffset {
                var range: StoredRange?
                PartitionCursor(try rig.replica.reader, key, at: offset).locate {
                    if case .found(let ranges) = $0 { range = ranges[0] }
                }
                rig.cluster.settle()
                let found = try #require(range)
                lengths[[Int(found.index), found.position]] = found.length
            }
        }
        return lengths.values.reduce(0, +)
    }

    @Test(.slow) func publishesTransactionsAndDeadLettersAreStoredOnce() throws {
        let rig = try fanOut(nodes: 3) { $0.maximumQueueEntryBytes = 25_000 }
        #expect(try written(rig) { try publish([body(0)], rig) } < 10_000)
        let publications = try [1, 2].map { try rig.route(body($0), to: "", by: "amq.fanout") }
        #expect(try written(rig) { try rig.manager.commit(publications, []) } < 20_000)
        try rig.declare("source", ["x-dead-letter-exchange": .text("amq.fanout")])
        try rig.publish([body(3)], to: "source")
        #expect(try written(rig) { try rig.settle([try rig.get("source")], .reject) } < 10_000)
        #expect(try rig.replica.brokerMetrics.sharedBytes > 4 * 7 * 8_000)
        try rig.changeLeader()
        for name in names { #expect(try rig.drain(name) == (0..<4).map { body($0) }) }
    }

    @Test func aDamagedSharedBatchIsRepairedFromAPeer() throws {
        let rig = try fanOut(nodes: 3) { $0.scrubInterval = .milliseconds(100) }
        try publish([body(0)], rig)
        let (leader, log) = (try #require(rig.cluster.leader), try rig.replica.log)
        let (path, location) = try leader.place(of: log.lastIndex)
        try #require(location.payloadLength > body(0).count)
        leader.disk.flip(path, byte: Int(location.payloadOffset) + location.payloadLength / 2, mask: 1)
        try #require(rig.cluster.run(until: { !log.damagedRanges.isEmpty }))
        try #require(rig.cluster.run(until: { log.damagedRanges.isEmpty }))
        for name in names { #expect(try rig.drain(name) == [body(0)]) }
    }

    @Test func eachQueueHasItsOwnDuplicatesAndPriorities() throws {
        let rig = try fanOut(["x-dedup-window-ms": .int32(60_000), "x-max-priority": .int32(2)])
        for (number, exchange) in [(1, ""), (0, "amq.fanout"), (1, "amq.fanout"), (2, "amq.fanout"), (2, "")] {
            var properties = MessageProperties()
            (properties.messageID, properties.priority) = (ByteString("\(number)"), UInt8(number))
            let publication = try rig.route(body(number), to: "q3", by: ByteString(exchange), properties)
            #expect(try rig.manager.publish(publication))
        }
        for name in names { #expect(try rig.drain(name) == [2, 1, 0].map { body($0) }) }
    }

    /// Messages go to overlapping sets of queues. Consumers settle some of them, so each queue has other gaps.
    @Test(.slow, arguments: [1, 2, 3] as [UInt64]) func movesKeepOneCopyAndTheOrder(seed: UInt64) throws {
        let rig = try fanOut(nodes: 3)
        var random = SimulationRandom(seed: seed)
        let sets = [names[...], names[..<4], names[2..<6], names[5...], names[3...3]]
        for (key, set) in sets.enumerated() {
            for name in set { try rig.bind(name, to: "amq.direct", key: ByteString("\(key)")) }
        }
        var (expected, total) = ([ByteString: [String]](), 0)
        for number in 0..<60 {
            let (key, text) = (random.below(sets.count), body(number, bytes: random.pick([0, 4_000])))
            #expect(try rig.manager.publish(try rig.route(text, to: ByteString("\(key)"), by: "amq.direct")))
            for name in sets[key] { expected[name, default: []].append(text) }
            total += text.count + 500
            guard number % 4 == 3 else { continue }
            for name in names where random.chance(perMille: 700) {
                guard let delivery = try rig.get(name), random.chance(perMille: 500) else { continue }
                try rig.settle([delivery], .ack)
                expected[name]?.removeAll { $0 == delivery.message.body.text }
            }
            for _ in 0..<6 { try fillSegment(rig) }
            rig.cluster.run(milliseconds: 400)
        }
        rig.cluster.run(milliseconds: 1_000)
        #expect(try rig.replica.brokerMetrics.rewrittenBytes > total)
        #expect(try storedBytes(rig) < total)
        for member in rig.cluster.members { #expect(member.disk.usedBytes < 1_200_000, "4,500,000 bytes have passed") }
        try rig.changeLeader()
        for name in names { #expect(try rig.drain(name) == expected[name]) }
    }

    @Test(.slow) func aDamagedBatchIsRepairedForAllItsQueues() throws {
        let rig = try fanOut(nodes: 3) { $0.rewriteLivePercent = 0 }
        try publish([body(0)], rig)
        let (leader, index) = (try #require(rig.cluster.leader), try #require(try rig.replica.broker.lowestLiveIndex))
        let (path, location) = try leader.place(of: index)
        for _ in 0..<2 { try fillSegment(rig) }
        leader.disk.flip(path, byte: Int(location.payloadOffset) + location.payloadLength - 500, mask: 1)
        for name in names { #expect(try rig.drain(name) == [body(0)]) }
        #expect(try rig.replica.metrics.repairedEntries > 0)
    }

    @Test(.slow, arguments: [1, 8]) func scatteredMessagesComeToRest(queues: Int) throws {
        let rig = try fanOut()
        for number in 0..<320 {
            if queues == 1 { try rig.publish([body(number)], to: names[0]) } else { try publish([body(number)], rig) }
        }
        for name in names.prefix(queues) {
            for number in 0..<320 {
                let delivery = try rig.get(name)
                if number % 8 != 0 { try rig.settle([delivery], .ack) }
            }
        }
        rig.cluster.run(milliseconds: 4_000)
        let moved = try rig.replica.brokerMetrics.rewrittenBytes
        rig.cluster.run(milliseconds: 2_000)
        #expect(try moved > 0 && rig.replica.brokerMetrics.rewrittenBytes == moved)
        #expect(rig.cluster.members[0].disk.usedBytes < 1_400_000, "320,000 of 2,560,000 bytes are needed")
    }

    @Test(.slow) func aBacklogOfOneSlowQueueIsNotMoved() throws {
        let rig = try fanOut()
        for number in 0..<30 { try publish([body(number)], rig) }
        for name in names.dropFirst() { _ = try rig.drain(name) }
        rig.cluster.run(milliseconds: 1_000)
        #expect(try rig.replica.brokerMetrics.rewrittenBytes < 20_000)
        #expect(try rig.drain(names[0]) == (0..<30).map { body($0) })
    }
}
