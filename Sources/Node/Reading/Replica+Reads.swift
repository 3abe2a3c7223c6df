import HoldfastBroker
import HoldfastBytes
import HoldfastLogStore
import HoldfastPorts
import HoldfastRecords

extension Replica {
    /// Approximate number of bytes that one job verifies, so that a large answer does not block the reader thread.
    private static let verifyBytes = 4 << 20

    /// Finds the bytes of `ranges` for a client: in memory if the entries are recent, otherwise as parts of files.
    /// Bytes from files are verified before every answer. Damaged entries are not sent, and their repair begins.
    package func open(_ ranges: [StoredRange], _ answer: @escaping (StoredRead) -> Void) {
        withSlots(of: uncached(ranges)) { replica, _ in replica.openLocated(ranges, answer) }
    }

    /// Entries whose slots are needed to read `ranges`. If one is needed, all are: the entry cache may drop the others
    /// while slots are read.
    private func uncached(_ ranges: [StoredRange]) -> [UInt64] {
        ranges.contains { cache.isEmpty || $0.index < cache.firstIndex } ? ranges.map { $0.index } : []
    }

    private func openLocated(_ ranges: [StoredRange], _ answer: @escaping (StoredRead) -> Void) {
        let read = StoredRead(ranges)
        for range in ranges { locate(range, for: read) }
        read.entries.sort { $0.index < $1.index }
        verify(read, from: 0, answer)
    }

    private func locate(_ range: StoredRange, for read: StoredRead) {
        if let entry = cache.entry(range.index) {
            read.append(entry.payload, of: range)
        } else if let location = log.location(of: range.index),
            range.position + range.length <= location.payloadLength
        {
            read.append(location, of: range)
        } else {
            read.appendNothing()
        }
    }

    private func verify(_ read: StoredRead, from start: Int, _ answer: @escaping (StoredRead) -> Void) {
        guard start < read.entries.count else {
            // If an entry was deleted meanwhile, its file may hold other entries by now.
            for entry in read.entries where !log.holds(entry) {
                read.unreadable.insert(entry.index)
            }
            return answer(read)
        }
        var end = start
        var byteCount = 0
        while end < read.entries.count, byteCount < Self.verifyBytes {
            byteCount += read.entries[end].byteCount
            end += 1
        }
        let job = VerifyJob(read.entries[start..<end])
        metrics.verifiedBytes += UInt64(byteCount)
        lookUp(job.work) { replica, _ in
            for index in job.suspects {
                read.unreadable.insert(index)
                replica.suspect(index)
            }
            replica.verify(read, from: end, answer)
        }
    }

    /// Answers nil if `range` cannot be read now. If it is in memory, `answer` is called before this function returns.
    package func read(_ range: StoredRange, _ answer: @escaping (ByteSlice?) -> Void) {
        withSlots(of: uncached([range])) { replica, _ in replica.readLocated(range, answer) }
    }

    /// Answers with the time at which the entry at `index` was made, in milliseconds since 1970; nil if it is gone.
    package func readTime(ofEntry index: UInt64, _ answer: @escaping (Int64?) -> Void) {
        if let entry = cache.entry(index) { return answer(entry.timestamp) }
        withSlots(of: [index]) { replica, _ in
            guard let location = replica.log.location(of: index) else { return answer(nil) }
            replica.readEntry(location) { _, entry in answer(entry?.timestamp) }
        }
    }

    /// Like `read`, but takes only `range` from the disk, not its whole entry, which may have batches of many queues.
    /// The batches' own checksums then vouch for the records, though not for the leader epochs in their headers.
    func readRecords(_ range: StoredRange, _ answer: @escaping (ByteSlice?) -> Void) {
        withSlots(of: uncached([range])) { replica, _ in
            guard replica.cache.entry(range.index) == nil, let location = replica.log.location(of: range.index),
                range.position + range.length <= location.payloadLength
            else { return replica.readLocated(range, answer) }
            let offset = location.payloadOffset + UInt64(range.position)
            replica.readBytes(location.file, offset: offset, count: range.length) { replica, bytes in
                guard let bytes, replica.log.holds(location), Self.isIntact(bytes, range) else {
                    return replica.read(range, answer)
                }
                answer(bytes)
            }
        }
    }

    /// Whether `bytes` are batches with right checksums that have all offsets of `range`, one after the other.
    private static func isIntact(_ bytes: ByteSlice, _ range: StoredRange) -> Bool {
        var (rest, next) = (bytes, range.baseOffset)
        do throws(RecordError) {
            while !rest.isEmpty {
                let header = try RecordBatch.framedHeader(rest)
                try RecordBatch.validateStored(rest)
                guard header.baseOffset == next else { return false }
                (rest, next) = (rest.dropFirst(header.totalLength), header.lastOffset &+ 1)
            }
        } catch {
            return false
        }
        return next == range.nextOffset
    }

    private func readLocated(_ range: StoredRange, _ answer: @escaping (ByteSlice?) -> Void) {
        let read = StoredRead([range])
        locate(range, for: read)
        if let location = read.entries.first {
            return readEntry(location) { replica, entry in
                guard replica.log.holds(location) else { return answer(nil) }
                guard let payload = entry?.payload.first else {
                    replica.suspect(location.index)
                    return answer(nil)
                }
                answer(payload.slice(range.position, range.length))
            }
        }
        guard let pieces = read.pieces(of: 0..<1) else { return answer(nil) }
        var writer = ByteWriter(capacity: range.length)
        for case .memory(let slice) in pieces { writer.bytes(slice) }
        answer(writer.finish())
    }
}
