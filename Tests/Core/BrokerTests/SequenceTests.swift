import HoldfastBytes
import HoldfastTestSupport
import HoldfastTestTiers
import Testing

@testable import HoldfastBroker

/// Compares with a model that remembers every record.
struct SequenceTests {
    /// All batches of one producer in one partition.
    private struct Twin {
        struct Batch {
            var epoch: Int16
            var first: Int64
            var count: Int64
            var baseOffset: Int64
        }

        var batches: [Batch] = []

        /// `sequence` is the number as sent. The model counts records without a wrap.
        func checkSequence(epoch: Int16, sequence: Int32, count: Int32) -> SequenceCheckResult? {
            guard let last = batches.last else { return nil }
            if epoch < last.epoch { return .refused(.invalidProducerEpoch(current: last.epoch)) }
            if epoch > last.epoch { return sequence == 0 ? .next : .refused(.outOfOrderSequence(expected: 0)) }
            let row = batches.filter { $0.epoch == epoch }
            let next = last.first + last.count
            for known in row.suffix(5) where wrapped(known.first) == sequence && known.count == Int64(count) {
                return .duplicate(
                    ProducerState.Batch(
                        baseOffset: known.baseOffset, appendTime: -1, firstSequence: sequence, recordCount: count))
            }
            if wrapped(next) == sequence { return .next }
            let window = row.suffix(5)
            let oldest = window.map(\.first).min() ?? 0
            // Finds the record nearest to the next one that has this number.
            let back = (next - Int64(sequence)) & Int64(Int32.max)
            let place = next - back
            let isBehind = back > 0 && back < 1 << 30
            let isStored = row.first.map { place >= $0.first } ?? false
            let isBefore = place + Int64(count) <= oldest
            let isSameRound = place >> 31 == (next - 1) >> 31
            let isOld = isBehind && isStored && isBefore && isSameRound
            return .refused(isOld ? .duplicateSequence : .outOfOrderSequence(expected: wrapped(next)))
        }

        func wrapped(_ sequence: Int64) -> Int32 { Int32(sequence & Int64(Int32.max)) }
    }

    @Test(.slow) func verdictsMatchACompleteHistory() {
        var random = SplitMix64(seed: 9)
        var seen: [String: Int] = [:]
        for round in 0..<400 {
            var twin = Twin()
            var state: ProducerState?
            var epoch: Int16 = 0
            // One producer in four is first seen late, and one in four is near the wrap.
            var next = round % 4 == 1 ? Int64(random.below(100)) : round % 4 == 2 ? Int64(Int32.max) - 30 : 0
            for step in 0..<60 {
                let count = Int32(1 + random.below(4))
                let sequence = probe(next, twin, &random)
                let probedEpoch = random.below(12) == 0 ? epoch + Int16(random.below(3)) - 1 : epoch
                guard let current = state else {
                    let batch = ProducerState.Batch(
                        baseOffset: 0, appendTime: -1, firstSequence: twin.wrapped(next), recordCount: count)
                    state = ProducerState(id: 1, epoch: epoch, batch: batch, index: 0, at: 0)
                    twin.batches.append(Twin.Batch(epoch: epoch, first: next, count: Int64(count), baseOffset: 0))
                    next += Int64(count)
                    continue
                }
                let result = current.checkSequence(epoch: probedEpoch, firstSequence: sequence, recordCount: count)
                #expect(result == twin.checkSequence(epoch: probedEpoch, sequence: sequence, count: count))
                seen[name(result), default: 0] += 1
                guard case .next = result else { continue }
                if probedEpoch > epoch { next = 0 }
                epoch = probedEpoch
                let batch = ProducerState.Batch(
                    baseOffset: Int64(step), appendTime: -1, firstSequence: sequence, recordCount: count)
                state?.append(batch, epoch: epoch, index: 0, at: 0)
                twin.batches.append(
                    Twin.Batch(epoch: epoch, first: next, count: Int64(count), baseOffset: Int64(step)))
                next += Int64(count)
            }
        }
        for kind in ["next", "duplicate", "invalidProducerEpoch", "outOfOrderSequence", "duplicateSequence"] {
            #expect(seen[kind, default: 0] > 100, "\(kind): \(seen)")
        }
    }

    private func probe(_ next: Int64, _ twin: Twin, _ random: inout SplitMix64) -> Int32 {
        switch random.below(6) {
        case 0: twin.wrapped(max(next + Int64(random.below(60)) - 30, 0))
        case 1: Int32(random.below(40))
        case 2: twin.batches.isEmpty ? 0 : twin.wrapped(twin.batches[random.below(twin.batches.count)].first)
        default: twin.wrapped(next)
        }
    }

    private func name(_ result: SequenceCheckResult) -> String {
        switch result {
        case .next: "next"
        case .duplicate: "duplicate"
        case .refused(.invalidProducerEpoch): "invalidProducerEpoch"
        case .refused(.outOfOrderSequence): "outOfOrderSequence"
        case .refused(.duplicateSequence): "duplicateSequence"
        case .refused(let other): "\(other)"
        }
    }

    @Test func sequencesWrapToZero() {
        #expect(Sequence.advance(.max, by: 1) == 0)
        #expect(Sequence.advance(.max, by: 0) == .max)
        #expect(Sequence.advance(.max - 2, by: 5) == 2)
        #expect(Sequence.advance(.max, by: .max) == Int32.max - 1)
        let batch = ProducerState.Batch(baseOffset: 0, appendTime: -1, firstSequence: .max - 1, recordCount: 4)
        let state = ProducerState(id: 1, epoch: 0, batch: batch, index: 0, at: 0)
        #expect(state.lastSequence == 1 && state.nextSequence == 2)
        #expect(state.checkSequence(epoch: 0, firstSequence: 2, recordCount: 1) == .next)
        // The records are not stored, though their numbers are below the window. A "duplicate" would lose them.
        #expect(
            state.checkSequence(epoch: 0, firstSequence: 100, recordCount: 1)
                == .refused(.outOfOrderSequence(expected: 2)))
    }

    /// The window ends just before the wrap, so a small number is a gap ahead.
    @Test func gapAfterTheWrapIsNotADuplicate() {
        for left: Int32 in [0, 3] {
            let start = ProducerState.Batch(
                baseOffset: 0, appendTime: -1, firstSequence: 0, recordCount: .max - 9 - left)
            var state = ProducerState(id: 1, epoch: 0, batch: start, index: 0, at: 0)
            for _ in 0..<5 {
                let next = ProducerState.Batch(
                    baseOffset: 0, appendTime: -1, firstSequence: state.nextSequence, recordCount: 2)
                state.append(next, epoch: 0, index: 0, at: 0)
            }
            let expected = left == 0 ? 0 : Int32.max - left + 1
            #expect(state.nextSequence == expected)
            #expect(
                state.checkSequence(epoch: 0, firstSequence: 10, recordCount: 1)
                    == .refused(.outOfOrderSequence(expected: expected)))
            #expect(
                state.checkSequence(epoch: 0, firstSequence: .max - 100, recordCount: 1) == .refused(.duplicateSequence)
            )
        }
    }

    @Test func onlyIdleProducersAreForgotten() {
        var table = ProducerTable()
        for id in 0..<100 as Range<Int64> {
            let batch = ProducerState.Batch(baseOffset: 0, appendTime: -1, firstSequence: 0, recordCount: 1)
            table.put(ProducerState(id: 99 - id, epoch: 0, batch: batch, index: UInt64(id), at: 0))
        }
        table.removeIdle(besides: []) { $0.index <= 66 }
        #expect(table.states().map(\.id) == Array(0...32))
        #expect(MemoryLayout<ProducerState>.stride == ProducerTable.fullBytes)
    }

    @Test func theRegistryGivesOutIdsAndEpochs() {
        var registry = ProducerRegistry()
        func give(_ bumping: ProducerIdentity?, _ index: UInt64) -> ProducerIdentity {
            registry.allocate(bumping: bumping, for: .anonymous, index: index)
        }
        #expect(give(nil, 10) == ProducerIdentity(id: 0, epoch: 0))
        #expect(give(nil, 50) == ProducerIdentity(id: 1, epoch: 0))
        #expect(give(ProducerIdentity(id: 0, epoch: 0), 60) == ProducerIdentity(id: 0, epoch: 1))
        // Clients also bump epochs on their own, so a later epoch is accepted. An earlier one belongs to a fenced
        // producer.
        #expect(give(ProducerIdentity(id: 0, epoch: 7), 60) == ProducerIdentity(id: 0, epoch: 8))
        #expect(give(ProducerIdentity(id: 0, epoch: 1), 60) == ProducerIdentity(id: 2, epoch: 0))
        #expect(give(ProducerIdentity(id: 1, epoch: .max - 1), 60) == ProducerIdentity(id: 3, epoch: 0))
        #expect(give(ProducerIdentity(id: 9, epoch: 0), 60) == ProducerIdentity(id: 4, epoch: 0))
        #expect(give(ProducerIdentity(id: -5, epoch: 0), 60) == ProducerIdentity(id: 5, epoch: 0))
        #expect(registry.hasExpired(through: 60) && !registry.hasExpired(through: 9))
        registry.expire(through: 60)
        #expect(give(ProducerIdentity(id: 1, epoch: 0), 200) == ProducerIdentity(id: 6, epoch: 0))
        #expect(registry.entries.count == 1 && registry.serials.count == 7)
        #expect(registry.entry(of: 5) == nil && registry.entry(of: 7) == nil && registry.entry(of: 6) != nil)
    }

    @Test func seriesThatOverlapAssignNoNumberTwice() throws {
        var serials = SerialNumbers()
        var assigned: [Int64] = []
        for random in [10, 20, 8, 11, 19, 0] as [UInt64] {
            serials.startSeries(random: random)
            for _ in 0..<3 { assigned.append(serials.assign()) }
        }
        #expect(assigned == [10, 11, 12, 20, 21, 22, 8, 9, 13, 14, 15, 16, 19, 23, 24, 0, 1, 2])
        for serial in Int64(0)..<30 {
            #expect(serials.ordinal(of: serial) == assigned.firstIndex(of: serial).map { Int64($0) })
        }
        serials.startSeries(random: .max)
        var writer = ByteWriter()
        writer.write(serials)
        var reader = ByteReader(writer.finish())
        #expect(try SerialNumbers(from: &reader) == serials)
    }
}
