import HoldfastBroker
import HoldfastBytes
import HoldfastNode
import HoldfastRecords

/// Reads the dead letters of a group, and compares them with their originals. A worker thread decodes the batches.
/// Nothing is reported after leadership has ended.
struct RedriveReader {
    /// Consecutive dead letters, and the offset after them.
    typealias Letters = (records: [Record], end: Int64)

    private static let maximumCount = 512
    private static let maximumBytes = 512 << 10

    let context: QueueContext
    /// Called instead of a completion if a read fails.
    let fail: (SubscriptionError) -> Void

    /// Reads the first dead letters at `offsets`, as many as one log entry should move.
    func letters(in key: PartitionKey, _ offsets: Range<Int64>, _ completion: @escaping (Letters) -> Void) {
        let limit = min(Self.maximumBytes, context.settings.maximumEntryBytes / 2)
        read(key, offsets, maximumBytes: limit) {
            Self.decode($0, maximumBytes: limit)
        } then: { letters in
            if letters.end > offsets.lowerBound { completion(letters) } else { fail(.refused(.unreadableRecords)) }
        }
    }

    /// Decodes records up to the first one whose headers are malformed or too many, because its copy would lack them.
    private static func decode(_ read: CommittedBatches, maximumBytes: Int) -> Letters {
        var records: [Record] = []
        var bytes = 0
        for stored in read.all where read.isVisible(stored) && stored.header.lastOffset >= read.offsets.lowerBound {
            let batch = IndexedBatch(stored, offsets: read.offsets)
            for position in batch.position(from: read.offsets.lowerBound)..<batch.count {
                guard let record = batch.record(at: position, ofAnySize: true),
                    records.isEmpty || records.count < maximumCount && bytes + record.sizeInBatch <= maximumBytes
                else { return (records, batch.offset(at: position)) }
                records.append(record)
                bytes += record.sizeInBatch
            }
        }
        return (records, read.offsets.upperBound)
    }

    /// A dead letter, and the place at which its original should be.
    struct Original: Sendable {
        let letter: Record
        let key: PartitionKey
        let offset: Int64
    }

    /// Finds the offsets of the dead letters whose originals are unchanged. It may stop after the oldest `wanted` ones.
    func verify(
        _ originals: [Original], wanted: Int, verified: Set<Int64> = [], _ completion: @escaping (Set<Int64>) -> Void
    ) {
        let rest = originals.drop { $0.offset < context.broker.partition($0.key)?.logStartOffset ?? .max }
        guard let first = rest.first, verified.count(where: { $0 < first.letter.offset }) < wanted else {
            return completion(verified)
        }
        read(first.key, first.offset..<first.offset + 1, maximumBytes: 0) { read -> ([Original], [Int64]) in
            guard let stored = read.all.first(where: { $0.header.lastOffset >= first.offset }), read.isVisible(stored),
                stored.header.baseOffset <= first.offset
            else { return (Array(rest.dropFirst()), []) }
            let batch = IndexedBatch(stored, offsets: stored.header.baseOffset..<stored.header.lastOffset + 1)
            let isInBatch = { (one: Original) in one.key == first.key && batch.offsets.contains(one.offset) }
            let unchanged = rest.filter { isInBatch($0) && Self.isUnchanged($0, in: batch) }
            return (rest.filter { !isInBatch($0) }, unchanged.map(\.letter.offset))
        } then: { others, unchanged in
            verify(others, wanted: wanted, verified: verified.union(unchanged), completion)
        }
    }

    private static func isUnchanged(_ original: Original, in batch: IndexedBatch) -> Bool {
        let position = batch.position(from: original.offset)
        guard batch.offset(at: position) == original.offset, let record = batch.record(at: position, ofAnySize: true)
        else { return false }
        return RedriveTarget.isCopy(original.letter, of: record)
    }

    private func read<Value: Sendable>(
        _ key: PartitionKey, _ offsets: Range<Int64>, maximumBytes: Int,
        _ decode: @escaping @Sendable (CommittedBatches) -> Value, then completion: @escaping (Value) -> Void
    ) {
        let reader = CommittedReader(context.replica.reader, permits: 1)
        reader.read(
            key, from: offsets.lowerBound, to: offsets.upperBound, maximumBytes: maximumBytes, hidesAborted: true
        ) { batches, _ in
            guard context.isOpen else { return }
            guard let batches else { return fail(.unreadable) }
            context.replica.compute({ decode(batches) }) { if context.isOpen { completion($0) } }
        }
    }
}
