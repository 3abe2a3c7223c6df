import HoldfastBytes
import HoldfastRecords

extension Admission {
    /// The producer of a batch.
    struct Sender {
        /// State of the producer in this partition; nil if the producer is new here, or is not idempotent.
        var state: ProducerState?
        /// Whether the batch adds its partition to the producer's transaction.
        var joinsTransaction = false
    }

    /// Adds checked batches to the log entry that is being filled. `producer` has sent the first batch.
    /// `filtered` has the same batches without their duplicates, if the topic has deduplication.
    mutating func append(
        _ field: ByteSlice, firstHeader first: RecordBatchHeader, followingHeaders following: [RecordBatchHeader],
        from producer: Sender,
        filtered: ProducedIDs?, to pendingIndex: Int, brokerEnd: Int64, logStart: Int64, settings: TopicSettings
    ) -> AdmissionOutcome {
        let base = pending[pendingIndex].isCurrent ? pending[pendingIndex].endOffset : brokerEnd
        // Offsets must not overflow. A batch has at least 61 bytes and at most 2^31 records: fewer than 2^26 per byte.
        if base > Int64.max - (Int64(field.count) << 26) { return .rejected(.offsetsExhausted) }
        open(pendingIndex, at: base, isRelaxed: settings.usesAsyncFlush)
        let bytes = filtered?.batches[0].bytesWithoutDuplicates ?? field.slice(0, first.totalLength)
        append(bytes, header: first, from: producer, to: pendingIndex, settings: settings)
        var position = first.totalLength
        for (number, header) in following.enumerated() {
            let bytes =
                filtered?.batches[number + 1].bytesWithoutDuplicates ?? field.slice(position, header.totalLength)
            append(bytes, header: header, from: Sender(), to: pendingIndex, settings: settings)
            position += header.totalLength
        }
        if let filtered {
            openBytes += ids.add(filtered, to: pending[pendingIndex].key, at: base, isQueue: settings.isQueue)
        }
        let time = settings.usesLogAppendTime ? appendTime(settings) : -1
        return .accepted(baseOffset: base, logAppendTime: time, logStartOffset: logStart)
    }

    private func appendTime(_ settings: TopicSettings) -> Int64 { settings.isQueue ? arrivalTime : clock }

    private mutating func append(
        _ batch: ByteSlice, header: RecordBatchHeader, from producer: Sender, to pendingIndex: Int,
        settings: TopicSettings
    ) {
        let base = pending[pendingIndex].endOffset
        if settings.usesLogAppendTime {
            RecordBatch.stampAppendTime(appendTime(settings), in: batch, isFromClient: settings.isQueue)
        } else if header.usesLogAppendTime {
            RecordBatch.clearAppendTime(in: batch)
        }
        RecordBatch.assign(baseOffset: base, leaderEpoch: storeTimeEpoch ?? leaderEpoch, in: batch)
        var item = ProduceItem(
            key: pending[pendingIndex].key, baseOffset: base, recordCount: UInt32(header.recordCount), position: 0,
            length: UInt32(batch.count), maxTimestamp: RecordBatchFields(batch).maxTimestamp,
            flags: settings.usesLogAppendTime ? ProduceItem.logAppendTimeFlag : 0,
            headerChecksum: RecordBatch.headerChecksum(of: batch))
        if header.hasProducer { recordProducer(header, producer: producer, in: &item, pendingIndex: pendingIndex) }
        add(item, batch, to: pendingIndex)
    }

    /// Prepares the open entry for batches of a partition, which begin at `offset`.
    mutating func open(_ pendingIndex: Int, at offset: Int64, isRelaxed: Bool) {
        recentIndex = pendingIndex
        pending[pendingIndex].isCurrent = true
        pending[pendingIndex].endOffset = offset
        if openPartitions.isEmpty { openBytes = ProduceTable.headerSize }
        if pending[pendingIndex].open.isEmpty { openPartitions.append(pendingIndex) }
        if !isRelaxed { isOpenRelaxed = false }
    }

    mutating func add(_ item: ProduceItem, _ batch: ByteSlice, to pendingIndex: Int) {
        let isRow = pending[pendingIndex].open.append(item, batch)
        openBytes += batch.count + (isRow ? ProduceItem.encodedSize : 0)
        openBatches += 1
        pending[pendingIndex].endOffset = item.baseOffset + Int64(item.recordCount)
    }

    private mutating func recordProducer(
        _ header: RecordBatchHeader, producer: Sender, in item: inout ProduceItem, pendingIndex: Int
    ) {
        item.producerId = header.producerId
        item.producerEpoch = header.producerEpoch
        item.baseSequence = header.baseSequence
        if header.isTransactional { item.flags |= ProduceItem.transactionalFlag }
        let batch = ProducerState.Batch(item)
        if producer.joinsTransaction {
            item.flags |= ProduceItem.joinsTransactionFlag
            transactions.join(item.key, of: header.producerId)
        }
        if var state = producer.state {
            state.append(batch, epoch: header.producerEpoch, index: lastSealed, at: clock)
            pending[pendingIndex].put(state)
        } else {
            item.flags |= ProduceItem.startsProducerFlag
            pending[pendingIndex].put(
                ProducerState(
                    id: header.producerId, epoch: header.producerEpoch, batch: batch, index: lastSealed, at: clock))
        }
    }

    /// Closes the open entry, and gives it the log index `index`. Returns the entry's payload in pieces; nil if the
    /// entry has no batches. The first piece is the `ProduceTable`, which is all that `Broker.apply` needs.
    package mutating func seal(index: UInt64, at level: ClusterLevel) -> [ByteSlice]? {
        if openPartitions.isEmpty { return nil }
        guard index > lastSealed else { fatalError("Admission: sealing entry \(index) after \(lastSealed)") }
        var rowCount = 0
        for pendingIndex in openPartitions { rowCount += pending[pendingIndex].open.items.count }
        var rows: [ProduceItem] = []
        rows.reserveCapacity(rowCount)
        var payload: [ByteSlice] = [.empty]
        let logged = ids.seal(index: index)
        var position = ProduceTable.headerSize + rowCount * ProduceItem.encodedSize + (logged?.encodedSize ?? 0)
        for pendingIndex in openPartitions {
            pending[pendingIndex].open.drain(into: &rows, position: &position, &payload)
            pending[pendingIndex].onSealed(index)
        }
        payload[0] = ProduceTable(items: rows, ids: logged, level: level).encode()
        sealed.append(Sealed(index: index, pendingIndexes: openPartitions))
        transactions.onSealed(index)
        lastSealed = index
        openPartitions = []
        openBytes = 0
        openBatches = 0
        isOpenRelaxed = true
        return payload
    }

    /// Drops the pending changes of log entries up to `index`. These entries are applied, so the broker has the
    /// changes.
    package mutating func onApplied(through index: UInt64) {
        let done = sealed.lowerBound { $0.index <= index }
        for entry in sealed[..<done] {
            for pendingIndex in entry.pendingIndexes { pending[pendingIndex].onApplied(through: index) }
        }
        sealed.removeFirst(done)
        transactions.onApplied(through: index)
        ids.onApplied(through: index)
    }
}
