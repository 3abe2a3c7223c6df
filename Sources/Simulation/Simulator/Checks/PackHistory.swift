import HoldfastBackup
import HoldfastBroker
import HoldfastBytes
import HoldfastNode
import HoldfastRecords

/// Follows the packs of one cluster from entry to entry, for the rules O3, O4 and O6. It does not use the state's own
/// list of retired packs.
struct PackHistory {
    struct Partition {
        let key: PartitionKey
        var logStart: Int64
        var packs: [Pack]
        /// Whether the topic has `remote.storage.enable`.
        var mayHavePacks = true
    }

    /// The partitions after the last entry.
    private var partitions: [Partition] = []
    private var live: Set<PackID> = []
    /// Entry that has removed each former pack from its partition.
    private var retiredAt: [PackID: UInt64] = [:]

    static func partitions(of broker: Broker) -> [Partition] {
        broker.topicNumbers.flatMap { topic -> [Partition] in
            let mayHavePacks = broker.settings(ofTopic: topic).storesRemotely
            return (broker.topic(number: topic)?.partitions ?? []).enumerated().map { number, state in
                Partition(
                    key: PartitionKey(topic: topic, partition: UInt32(number)), logStart: state.logStartOffset,
                    packs: state.packs, mayHavePacks: mayHavePacks)
            }
        }
    }

    /// Id of the pack with this name; nil for other objects.
    static func id(ofObject name: String) -> PackID? {
        guard let (history, object) = BucketHistory.parse(name), case .pack(let writer, let counter) = object else {
            return nil
        }
        return PackID(history: history, writer: writer, counter: counter)
    }

    /// Notes the partitions after the entry `index`. Returns the new packs, each with its first live offset.
    mutating func onApplied(
        _ index: UInt64, _ now: [Partition]
    ) throws(ViolationError) -> [(key: PartitionKey, pack: Pack, from: Int64)] {
        let before = exchange(&partitions, with: now)
        var added: [(key: PartitionKey, pack: Pack, from: Int64)] = []
        for old in before where !old.packs.isEmpty {
            let new = now.first { $0.key == old.key }
            for pack in old.packs where new?.packs.contains(pack) != true {
                guard new?.logStart ?? .max >= pack.endOffset else {
                    throw ViolationError("O3: entry \(index) drops \(pack.id.name), which has live records")
                }
                live.remove(pack.id)
                retiredAt[pack.id] = index
            }
        }
        for new in now where !new.packs.isEmpty {
            let ends = new.packs.map(\.endOffset)
            guard new.mayHavePacks, new.packs[0].baseOffset <= new.logStart, new.logStart < ends[0],
                zip(ends, new.packs.dropFirst()).allSatisfy({ $0 == $1.baseOffset })
            else { throw ViolationError("O3: after entry \(index), the packs of \(new.key) do not fit the partition") }
            for pack in new.packs where live.insert(pack.id).inserted {
                guard before.first(where: { $0.key == new.key })?.logStart ?? new.logStart == new.logStart else {
                    throw ViolationError("O3: entry \(index) adds a pack to \(new.key), and moves its log start")
                }
                added.append((new.key, pack, max(pack.baseOffset, new.logStart)))
            }
        }
        return added
    }

    func isRetired(_ id: PackID) -> Bool { retiredAt[id] != nil }

    /// Whether a partition has or had the pack.
    func wasLogged(_ id: PackID) -> Bool { live.contains(id) || isRetired(id) }

    /// Says why the bucket must keep a pack of the history; nil if the pack is garbage.
    func need(for id: PackID, in history: BackupHistory) -> String? {
        if live.contains(id) { return "it has live records" }
        if let entry = retiredAt[id] {
            return entry > history.bases.first?.base.last ?? 0 ? "a restore before entry \(entry) needs it" : nil
        }
        return id.writer == history.writer && id.counter > history.packCounter ? "its writer may yet log it" : nil
    }

    /// Checks the object of a new pack. `logged` has the log's batches from `offset` on; nil if they are unknown.
    static func check(_ object: ByteSlice?, of pack: Pack, from offset: Int64, logged: [ByteSlice]?) -> String? {
        guard let object else { return "O3: the log relies on \(pack.id.name), which the bucket lacks" }
        do {
            let rows = try PackIndex(decoding: object.dropFirst(min(pack.byteCount, object.count)), of: pack).rows
            guard PackIndex.areIntact(rows[...], in: object) else { return "O3: \(pack.id.name) is damaged" }
            let offsets = offset..<pack.endOffset
            guard let logged,
                try batches(in: logged, offsets) != batches(in: [object.slice(0, pack.byteCount)], offsets)
            else { return nil }
            return "O3: \(pack.id.name) has other batches than the log had"
        } catch {
            return "O3: \(pack.id.name) is damaged: \(error)"
        }
    }

    private static func batches(in pieces: [ByteSlice], _ offsets: Range<Int64>) throws -> [ByteSlice] {
        var batches: [ByteSlice] = []
        for var rest in pieces {
            while !rest.isEmpty {
                let header = try RecordBatch.framedHeader(rest)
                // A move during the upload may drop a stream's empty batches, or add some.
                if header.recordCount > 0, header.lastOffset >= offsets.lowerBound,
                    header.baseOffset < offsets.upperBound
                {
                    batches.append(rest.slice(0, header.totalLength))
                }
                rest = rest.dropFirst(header.totalLength)
            }
        }
        return batches
    }
}
