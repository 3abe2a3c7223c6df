import HoldfastBytes

/// Idempotent producers of one partition.
///
/// A short-lived producer often writes one batch to each of many partitions. So a producer takes a third of the memory
/// until its second batch.
package struct ProducerTable: Sendable {
    /// State of a producer that has written one batch.
    fileprivate struct Single: Sendable {
        let id: Int64
        let lastTimestamp: Int64
        let lastIndex: UInt64
        let batch: ProducerState.Batch
        let epoch: Int16

        var state: ProducerState {
            ProducerState(id: id, epoch: epoch, batch: batch, index: lastIndex, at: lastTimestamp)
        }
    }

    /// Memory charged for a producer with one batch, and for any other, in bytes.
    static let singleBytes = 56
    static let fullBytes = 168

    /// The two lists are sorted by id. A producer is in at most one of them.
    private var singles: [Single] = []
    private var full: [ProducerState] = []

    package var count: Int { singles.count + full.count }
    var memoryBytes: Int { singles.count * Self.singleBytes + full.count * Self.fullBytes }

    /// States of the first `limit` producers from the id `first` on, sorted by id.
    package func states(from first: Int64 = .min, limit: Int = .max) -> [ProducerState] {
        let few = singles[singles.lowerBound { $0.id < first }...].prefix(limit).map(\.state)
        let all = few + full[full.lowerBound { $0.id < first }...].prefix(limit)
        return Array(all.sorted { $0.id < $1.id }.prefix(limit))
    }

    func state(of id: Int64) -> ProducerState? {
        full.position(of: id).map { full[$0] } ?? singles.position(of: id).map { singles[$0].state }
    }

    mutating func put(_ state: ProducerState) {
        if let position = full.position(of: state.id) {
            full[position] = state
            return
        }
        if let position = singles.position(of: state.id) { singles.remove(at: position) }
        guard state.count == 1 else { return full.insert(state, at: full.lowerBound { $0.id < state.id }) }
        let single = Single(
            id: state.id, lastTimestamp: state.lastTimestamp, lastIndex: state.lastIndex, batch: state.batch(0),
            epoch: state.epoch)
        singles.insert(single, at: singles.lowerBound { $0.id < state.id })
    }

    /// Adds the memory of each owner's producers to `tally`, or with a `sign` of -1 subtracts it.
    func count(into tally: inout Tally<UInt32>, sign: Int) {
        singles.count(into: &tally, bytesEach: sign * Self.singleBytes)
        full.count(into: &tally, bytesEach: sign * Self.fullBytes)
    }

    /// Calls `body` with the last write of each producer, except for those of the `open` transactions. A batch that
    /// such a producer retries would be stored twice, so they are never removed.
    func forEachIdle(besides open: [PartitionTransactions.Open], _ body: (LastWrite) -> Void) {
        let kept = Set(open.map(\.producer))
        for producer in singles where !kept.contains(producer.id) { body(producer.lastWrite) }
        for producer in full where !kept.contains(producer.id) { body(producer.lastWrite) }
    }

    /// Forgets the producers that `isRemoved` chooses, except for those of the `open` transactions.
    mutating func removeIdle(besides open: [PartitionTransactions.Open], where isRemoved: (LastWrite) -> Bool) {
        let kept = Set(open.map(\.producer))
        singles.removeAll { !kept.contains($0.id) && isRemoved($0.lastWrite) }
        full.removeAll { !kept.contains($0.id) && isRemoved($0.lastWrite) }
    }

    /// A producer's last batch in a partition.
    struct LastWrite {
        let producer: Int64
        let index: UInt64
        /// Time by the log's clock, in milliseconds since 1970.
        let time: Int64

        /// Number of the producer's owner.
        var owner: UInt32 { ProducerRegistry.ownerNumber(of: producer) }
    }
}

private protocol StoredProducer {
    var id: Int64 { get }
    var lastIndex: UInt64 { get }
    var lastTimestamp: Int64 { get }
}

extension StoredProducer {
    fileprivate var owner: UInt32 { ProducerRegistry.ownerNumber(of: id) }
    fileprivate var lastWrite: ProducerTable.LastWrite { .init(producer: id, index: lastIndex, time: lastTimestamp) }
}

extension ProducerState: StoredProducer {}
extension ProducerTable.Single: StoredProducer {}

extension Array where Element: StoredProducer {
    fileprivate func position(of id: Int64) -> Int? {
        let position = lowerBound { $0.id < id }
        return position < count && self[position].id == id ? position : nil
    }

    /// The producers of one owner are neighbours, so each owner takes one search.
    fileprivate func count(into tally: inout Tally<UInt32>, bytesEach: Int) {
        var start = 0
        while start < count {
            let owner = self[start].owner
            let end = Swift.max(lowerBound { $0.owner <= owner }, start + 1)
            tally.add(bytesEach * (end - start), to: owner)
            start = end
        }
    }
}

extension ProducerTable {
    func encode(into snapshot: inout SnapshotWriter) {
        guard snapshot.writer.has(.first) else { return snapshot.list(states()) }
        snapshot.list(singles)
        snapshot.list(full)
    }

    init(from reader: inout ByteReader) throws(DecodeError) {
        guard reader.has(.first) else {
            for state in try reader.read() as [ProducerState] { put(state) }
            return
        }
        singles = try reader.read()
        full = try reader.read()
        guard singles.isAscending({ $0.id < $1.id }), full.isAscending({ $0.id < $1.id }) else {
            throw .badValue("order of producers", 0)
        }
    }
}

extension ProducerTable.Single: BinaryCodable {
    func encode(into writer: inout ByteWriter) { writer.write(id, lastTimestamp, lastIndex, batch, epoch) }

    init(from reader: inout ByteReader) throws(DecodeError) {
        id = try reader.read()
        lastTimestamp = try reader.read()
        lastIndex = try reader.read()
        batch = try reader.read()
        epoch = try reader.read()
    }
}
