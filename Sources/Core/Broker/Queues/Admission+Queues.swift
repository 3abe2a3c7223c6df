import HoldfastBytes
import HoldfastRecords

/// Batch of records in a `QueueUpdate`, for a queue or any other partition. The leader itself builds these batches,
/// with log-append time, so they are not validated.
package struct QueueBatch: Sendable {
    package fileprivate(set) var key: PartitionKey
    package var bytes: ByteSlice
    /// Ids that the records have reserved (`PendingIDs.reserve`).
    let ids: [RecordID]
    /// Number of the shared batch within its entry; nil if the batch is not shared. A queue's numbers must ascend.
    package let sharedNumber: UInt32?

    package init(_ key: PartitionKey, bytes: ByteSlice, ids: [RecordID] = [], sharedNumber: UInt32? = nil) {
        self.key = key
        self.bytes = bytes
        self.ids = ids
        self.sharedNumber = sharedNumber
    }
}

extension Admission {
    /// Makes the payload of a `QueueUpdate`, and gives the batches their offsets. Batches of deleted topics are left
    /// out. Call `seal` first, so that the batches in the open entry come earlier in the log.
    package mutating func updateQueues(
        _ batches: [QueueBatch], _ steps: [QueueUpdate.Step], sessions: [SessionChange] = [],
        subscriptions: [SubscriptionStep] = [], index: UInt64, broker: Broker
    ) -> [ByteSlice] {
        guard openPartitions.isEmpty && index > lastSealed else {
            fatalError("Admission: entry \(index) after \(lastSealed)")
        }
        var update = QueueUpdate(steps: steps)
        update.sessions = sessions
        update.subscriptions = subscriptions
        var payload: [ByteSlice] = [.empty]
        var touched: [Int] = []
        var shared: [UInt32: ByteSlice] = [:]
        for batch in batches {
            let key = batch.key
            let base = endOffset(of: key, broker)
            if !batch.ids.isEmpty, let target = broker.target(ofPendingList: key.topic) {
                // The ids go into the target's window now. Messages that leave a list together then do not count as
                // duplicates.
                var admitted = batch
                admitted.key = PartitionKey(queue: target)
                ids.add(admitted, at: endOffset(of: admitted.key, broker))
            } else {
                ids.add(batch, at: base)
            }
            guard let base else { continue }
            let pendingIndex = makePending(key)
            let count = UInt32(bitPattern: RecordBatchFields(batch.bytes).recordCount)
            RecordBatch.assign(baseOffset: base, leaderEpoch: leaderEpoch, in: batch.bytes)
            update.table.items.append(
                ProduceItem(
                    key: key, baseOffset: base, recordCount: count, position: batch.sharedNumber ?? 0,
                    length: UInt32(batch.bytes.count), maxTimestamp: RecordBatchFields(batch.bytes).maxTimestamp,
                    flags: ProduceItem.logAppendTimeFlag | (batch.sharedNumber == nil ? 0 : ProduceItem.sharedFlag),
                    headerChecksum: RecordBatch.headerChecksum(of: batch.bytes, isShared: batch.sharedNumber != nil)))
            if let number = batch.sharedNumber { shared[number] = batch.bytes } else { payload.append(batch.bytes) }
            pending[pendingIndex].isCurrent = true
            pending[pendingIndex].endOffset = base + Int64(count)
            if touched.last != pendingIndex { touched.append(pendingIndex) }
        }
        update.table.ids = ids.seal(index: index)
        update.table.level = broker.level
        let fields = update.tail
        update.table.assignPositions(after: fields.count)
        payload += update.table.stampPositions(in: shared)
        payload[0] = update.table.encode(.queueUpdate, tail: fields)
        for pendingIndex in touched { pending[pendingIndex].onSealed(index) }
        sealed.append(Sealed(index: index, pendingIndexes: touched))
        lastSealed = index
        return payload
    }

    /// Offset for the partition's next record, after all accepted ones; nil if there is no such partition.
    package func endOffset(of key: PartitionKey, _ broker: Broker) -> Int64? {
        guard let applied = broker.partition(key)?.endOffset else { return nil }
        guard let pendingIndex = pendingIndex(of: key), pending[pendingIndex].isCurrent else { return applied }
        return pending[pendingIndex].endOffset
    }
}
