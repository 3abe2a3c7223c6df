import HoldfastBytes
import HoldfastCompression
import HoldfastKafkaWire
import HoldfastRecords
import HoldfastSimulatedIO
import HoldfastSpoolSimulator
import Testing

@testable import HoldfastKafkaImport

/// Runs a `PartitionCheck` against a model of Kafka, beside a copier that is often late.
private struct Rig {
    var source = ModelPartition()
    let habits: ModelPartition.Habits
    var random: SimulationRandom
    var copy: [FetchedRecords.Batch] = []
    var copied: Range<Int64> = 0..<0
    var check = PartitionCheck(verifiedEnd: 0, epoch: -1, secret: SipHash(low: 1, high: 2), maximumKeys: 1)
    var knownEpoch: Int32?
    /// Number of the offsets that the check has read.
    var work: Int64 = 0

    struct Overtaken: Error {}

    init(seed: UInt64) {
        random = SimulationRandom(seed: seed)
        habits = ModelPartition.Habits(isCompacted: seed % 4 != 0, &random)
        restart()
    }

    /// Begins a new process, which knows only the checkpoint.
    mutating func restart() {
        check = PartitionCheck(
            verifiedEnd: check.verifiedEnd, epoch: check.anchor.epoch, secret: SipHash(low: random.next(), high: 2),
            maximumKeys: random.pick([2, 1000]))
        knownEpoch = nil
    }

    mutating func copyOnce() throws {
        if copied.upperBound > source.offsets.upperBound { throw Difference.truncated(before: copied.upperBound) }
        if copied.upperBound < source.offsets.lowerBound { throw Overtaken() }
        let fetched = try FetchedRecords(try source.fetch(from: copied.upperBound, count: 4), from: copied.upperBound)
        if let first = fetched.batches.first, first.header.baseOffset < copied.upperBound { throw Overtaken() }
        copy += fetched.batches.filter { !$0.isHidden }
        copied = max(copied.lowerBound, source.offsets.lowerBound)..<fetched.end
    }

    mutating func verifyOnce() throws {
        if let known = exchange(&knownEpoch, with: source.epoch), known != source.epoch { check.onNewLeader() }
        check.skip(to: copied.lowerBound)
        if let difference = check.settle(start: copied.lowerBound) { throw difference }
        check.beginRound(copied: copied, sourceEnd: source.offsets.upperBound)
        guard check.isInRound, source.offsets.contains(check.position) else { return }
        let (anchor, position) = (check.anchor, check.position)
        if anchor.epoch >= 0, case let end = source.end(ofEpoch: anchor.epoch),
            end.epoch != anchor.epoch || end.offset < anchor.offset
        {
            return check.onDiverged()
        }
        var writer = ByteWriter()
        let rest = copy.filter { $0.header.lastOffset >= position }
        let count = random.pick([1, 3, 100])
        for batch in rest.prefix(count) { writer.bytes(batch.bytes) }
        if rest.count <= count { writer.bytes(RecordBatch.empty(before: copied.upperBound)) }
        var rules = PartitionCheck.Rules()
        rules.isCompacted = habits.isCompacted
        try check.compare(
            source: try FetchedRecords(
                try source.fetch(from: position, count: random.pick([1, 3, 100])), from: position),
            copy: try FetchedRecords(
                .init(index: 0, highWatermark: 0, records: .inline(writer.finish())), from: position), rules)
        work += max(check.position - position, 0)
        if let difference = check.settle(start: copied.lowerBound) { throw difference }
    }

    /// Copies and verifies the rest in a new process.
    mutating func cutOver() throws {
        restart()
        for _ in 0..<1_000_000 {
            try copyOnce()
            try verifyOnce()
            if !check.isInRound, check.doneEnd == source.offsets.upperBound {
                if copied != source.offsets { throw Overtaken() }
                return
            }
        }
        Issue.record("the check does not end")
    }

    func records() throws -> [Record] {
        try copy.flatMap { batch in
            var iterator = RecordIterator(
                header: batch.header, body: try Compression.records(of: batch.bytes, batch.header))
            var records: [Record] = []
            while let record = try iterator.next() { records.append(record) }
            return records.filter { copied.contains($0.offset) }
        }
    }
}

@Suite struct ImportVerificationTests {
    @Test func anImportEndsEqualOrFailsForAReason() throws {
        var outcomes: [String: Int] = [:]
        for seed in 0..<UInt64(600) {
            var rig = Rig(seed: seed)
            let (copying, verifying) = (rig.random.pick([100, 400, 900]), rig.random.pick([50, 400, 900]))
            do {
                for _ in 0..<80 {
                    rig.source.changeAtRandom(rig.habits, &rig.random)
                    if rig.random.chance(perMille: copying) { try rig.copyOnce() }
                    if rig.random.chance(perMille: verifying) { try rig.verifyOnce() }
                    if rig.random.chance(perMille: 30) { rig.restart() }
                }
                try rig.cutOver()
                #expect(rig.source.isEqual(to: try rig.records(), rig.habits), "seed \(seed)")
                outcomes[rig.source.removedTombstones.isEmpty ? "equal" : "equal without tombstones", default: 0] += 1
            } catch let difference as Difference {
                #expect(rig.source.mayDiffer(from: try rig.records()), "seed \(seed): \(difference)")
                outcomes[String(String(reflecting: difference).prefix(16)), default: 0] += 1
            } catch is Rig.Overtaken {
                continue
            }
        }
        #expect(outcomes.count == 5 && outcomes.values.allSatisfy { $0 >= 3 }, "\(outcomes)")
    }

    @Test(arguments: [0, 1] as [UInt64]) func theCutoverReadsOnlyWhatIsNotVerified(seed: UInt64) throws {
        var rig = Rig(seed: seed)
        for step in 0..<300 {
            rig.source.write(keys: 20, &rig.random)
            if step % 10 == 0, rig.habits.isCompacted { rig.source.compact(removesTombstones: true, &rig.random) }
            try rig.cutOver()
        }
        rig.work = 0
        try rig.cutOver()
        #expect(rig.work <= 4 && rig.copied.upperBound > 600)
    }
}
