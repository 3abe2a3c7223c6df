import HoldfastBytes
import HoldfastRecords

/// A range of offsets in one partition.
package struct PartitionOffsets: Equatable, Sendable {
    package let key: PartitionKey
    package let offsets: Range<Int64>

    package init(_ key: PartitionKey, _ offsets: Range<Int64>) {
        self.key = key
        self.offsets = offsets
    }
}

/// Builds payloads that replace damaged log entries when a log is rebuilt. Empty batches replace the lost batches, so
/// all other records keep their offsets.
package enum DamagedCommand {
    /// Replaces the damaged batches of `payload` by empty batches. Returns the new payload and the lost offsets; nil if
    /// anything else is damaged. `checksum` is the CRC-32C of the undamaged payload.
    ///
    /// A CRC is linear: damage flips the same bits in a batch's checksum as in the payload's running checksum. So this
    /// function flips them back. If the result is `checksum`, the command and all other batches are intact.
    package static func repair(
        _ payload: ByteSlice, checksum: UInt32
    ) -> (payload: ByteSlice, lost: [PartitionOffsets])? {
        guard case .success(let command) = Result(catching: { try Command.decode(stored: payload) }),
            let kind = ProduceTable.Kind(rawValue: payload[0]),
            case .success(let (stored, tail)) = Result(catching: {
                try ProduceTable.decode(payload, at: Command.level(of: payload))
            })
        else { return nil }
        var table = stored
        var batches = ByteWriter(capacity: payload.count)
        var lost = [PartitionOffsets]()
        var sum = CRC32C.checksum(payload.slice(0, table.prefixLength + tail.count))
        guard let shared = SharedBatches(of: stored, in: payload) else { return nil }
        for (row, item) in stored.items.enumerated() {
            if item.isShared {
                if shared.intact[item.position] != nil { continue }
                // An empty batch has its own offsets, so each queue gets one.
                let empty = RecordBatch.empty(before: item.offsets.upperBound)
                batches.bytes(empty)
                lost.append(PartitionOffsets(item.key, item.offsets))
                table.items[row].flags &= ~ProduceItem.sharedFlag
                table.items[row].length = UInt32(empty.count)
                table.items[row].headerChecksum = RecordBatch.headerChecksum(of: empty)
                continue
            }
            guard Int(item.position) + Int(item.length) <= payload.count else { return nil }
            var rest = payload.slice(Int(item.position), Int(item.length))
            let start = batches.count
            while !rest.isEmpty {
                guard case .success(let header) = Result(catching: { try RecordBatch.framedHeader(rest) }) else {
                    return nil
                }
                let batch = rest.slice(0, header.totalLength)
                rest = rest.dropFirst(header.totalLength)
                let difference = RecordBatch.checksum(of: batch, header) ^ header.crc
                sum = CRC32C.checksum(batch, continuing: sum) ^ difference
                let end = rest.count >= 8 ? rest.int64(at: 0) : item.offsets.upperBound
                guard header.baseOffset >= 0, header.baseOffset < end else { return nil }
                if difference == 0 {
                    batches.bytes(batch)
                } else if case .transactions(.end(let transaction)) = command {
                    batches.bytes(marker(item, commits: transaction.commits, epoch: header.partitionLeaderEpoch))
                } else {
                    batches.bytes(RecordBatch.empty(before: end))
                    lost.append(PartitionOffsets(item.key, header.baseOffset..<end))
                }
            }
            table.items[row].length = UInt32(batches.count - start)
            let written = batches.withWrittenBytes { ByteSlice($0[start...]) }
            table.items[row].headerChecksum = RecordBatch.headerChecksum(of: written)
        }
        for (batch, difference) in shared.all { sum = CRC32C.checksum(batch, continuing: sum) ^ difference }
        guard sum == checksum else { return nil }
        table.assignPositions(after: tail.count)
        for batch in table.stampPositions(in: shared.intact) { batches.bytes(batch) }
        return (joined(table.encode(kind, tail: tail), batches.finish()), lost)
    }

    /// Shared batches of a damaged payload.
    private struct SharedBatches {
        /// The batches in the order of the payload, each with the bits that damage has flipped in its checksum.
        var all: [(batch: ByteSlice, difference: UInt32)] = []
        /// Copies of the undamaged batches, by position.
        var intact: [UInt32: ByteSlice] = [:]

        /// Fails if the length or format of a batch is damaged.
        init?(of table: ProduceTable, in payload: ByteSlice) {
            for rows in table.sharedRows {
                let item = table.items[rows[rows.startIndex]]
                guard Int(item.position) + Int(item.length) <= payload.count else { return nil }
                let batch = payload.slice(Int(item.position), Int(item.length))
                guard case .success(let header) = Result(catching: { try RecordBatch.framedHeader(batch) }) else {
                    return nil
                }
                let difference = RecordBatch.checksum(of: batch, header) ^ header.crc
                all.append((batch, difference))
                if difference == 0 { intact[item.position] = batch.detached() }
            }
        }
    }

    /// Returns a payload that fills `gaps` with empty batches. Each gap must have fewer than 2^32 offsets.
    package static func filling(_ gaps: [PartitionOffsets]) -> ByteSlice { fillingTable(gaps).payload }

    static func fillingTable(_ gaps: [PartitionOffsets]) -> (table: ProduceTable, payload: ByteSlice) {
        var table = ProduceTable(items: [])
        var batches = ByteWriter()
        for gap in gaps {
            let batch = RecordBatch.empty(before: gap.offsets.upperBound)
            batches.bytes(batch)
            table.items.append(
                ProduceItem(
                    key: gap.key, baseOffset: gap.offsets.lowerBound, recordCount: UInt32(gap.offsets.count),
                    position: 0, length: UInt32(batch.count), maxTimestamp: -1,
                    headerChecksum: RecordBatch.headerChecksum(of: batch)))
        }
        table.assignPositions(after: 0)
        return (table, joined(table.encode(), batches.finish()))
    }

    /// Returns a payload that aborts the transaction which `commit` has committed in `term`.
    package static func aborting(_ commit: TransactionEnd, term: UInt64) -> ByteSlice {
        var abort = TransactionEnd(name: commit.name, producer: commit.producer, commits: false, next: commit.next)
        abort.table = commit.table
        var batches = ByteWriter()
        for (row, item) in commit.table.items.enumerated() {
            let batch = marker(item, commits: false, epoch: LeaderEpochs.epoch(of: term))
            abort.table.items[row].headerChecksum = RecordBatch.headerChecksum(of: batch)
            batches.bytes(batch)
        }
        return joined(abort.encode(), batches.finish())
    }

    /// Rebuilds a transaction marker. The command contains all of its fields, so a damaged marker loses no data.
    private static func marker(_ item: ProduceItem, commits: Bool, epoch: Int32) -> ByteSlice {
        RecordBatch.marker(
            commits: commits, producerId: item.producerId, producerEpoch: item.producerEpoch,
            baseOffset: item.baseOffset, leaderEpoch: epoch, timestamp: item.maxTimestamp)
    }

    private static func joined(_ command: ByteSlice, _ batches: ByteSlice) -> ByteSlice {
        var writer = ByteWriter(capacity: command.count + batches.count)
        writer.bytes(command)
        writer.bytes(batches)
        return writer.finish()
    }
}

extension ProduceItem {
    package var offsets: Range<Int64> { baseOffset..<baseOffset + Int64(recordCount) }
}
