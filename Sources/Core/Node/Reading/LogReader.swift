import HoldfastBroker
import HoldfastBytes
import HoldfastLogStore
import HoldfastPorts
import HoldfastReplication

/// Reads log entries and parts of them, from memory or the disk. Reports each unreadable entry for repair.
///
/// An entry may have batches of thousands of partitions. So only the wanted ranges are read, verified and kept in
/// memory. If a range does not match its checksums, the whole entry is read, and the range counts as damaged only if
/// the entry's checksum is wrong, too.
package final class LogReader {
    /// Approximate number of bytes, and number of ranges, that one job verifies. Other readers get their turn then.
    private static let verifyBytes = 4 << 20
    private static let verifyRanges = 512

    private let context: NodeContext
    private let storage: Storage
    let locator: EntryLocator

    init(_ context: NodeContext, _ storage: Storage, _ locator: EntryLocator) {
        self.context = context
        self.storage = storage
        self.locator = locator
    }

    /// Whether the entry at `index` can be read without the disk.
    package func isInMemory(_ index: UInt64) -> Bool { !storage.cache.isEmpty && index >= storage.cache.firstIndex }

    /// Finds the bytes of `ranges` for a client: in memory if the entries are recent, otherwise as parts of files.
    /// Bytes from files are verified each time before they are sent. Damaged entries are not sent, and their repair
    /// begins. If some ranges are in remote segments, `remote` has an element for each range, with the bytes of these
    /// ranges.
    func open(_ ranges: [StoredRange], remote: [ByteSlice?] = [], _ respond: @escaping (StoredRead) -> Void) {
        let local = remote.isEmpty ? ranges : ranges.filter { $0.remotePartition == nil }
        locator.withPositions(of: uncached(local)) { [unowned self] _ in openLocated(ranges, remote, respond) }
    }

    /// Log indexes of the entries whose positions must be loaded to read `ranges`; empty if all entries are in memory.
    /// Otherwise cached entries are included, too, because they may be evicted while the positions are loaded.
    private func uncached(_ ranges: [StoredRange]) -> [UInt64] {
        ranges.contains { !isInMemory($0.index) } ? ranges.map { $0.index } : []
    }

    private func openLocated(_ ranges: [StoredRange], _ remote: [ByteSlice?], _ respond: @escaping (StoredRead) -> Void)
    {
        let read = StoredRead(ranges)
        for (position, range) in ranges.enumerated() {
            if range.remotePartition == nil { locate(range, for: read) } else { read.append(remote: remote[position]) }
        }
        read.copySparsePieces()
        read.onDisk.sort { ($0.range.index, $0.range.position) < ($1.range.index, $1.range.position) }
        verify(read, from: 0, respond)
    }

    private func locate(_ range: StoredRange, for read: StoredRead) {
        if let entry = storage.cache.entry(range.index) {
            read.append(entry.payload, of: range)
        } else if let location = storage.log.location(of: range.index),
            range.position + range.length <= location.payloadLength
        {
            read.append(location, of: range)
        } else {
            read.appendNothing()
        }
    }

    private func verify(_ read: StoredRead, from start: Int, _ respond: @escaping (StoredRead) -> Void) {
        guard start < read.onDisk.count else {
            // If an entry was deleted meanwhile, its file may hold other entries by now.
            for part in read.onDisk where !storage.log.holds(part.entry) { read.unreadable.insert(part.entry.index) }
            return respond(read)
        }
        var byteCount = 0
        let parts = read.onDisk[start...].prefix(Self.verifyRanges).prefix { part in
            guard byteCount < Self.verifyBytes else { return false }
            byteCount += part.range.length
            return true
        }
        context.metrics.verifiedBytes += UInt64(byteCount)
        storage.readRecords({ FileRange.verify(parts, on: $0) }) { [unowned self] result in
            if let verified = result.value { read.keep(verified) }
            verifyEntries(of: result.value?.mismatches[...] ?? parts, for: read) { [unowned self] in
                verify(read, from: parts.endIndex, respond)
            }
        }
    }

    private func verifyEntries(of parts: ArraySlice<FileRange>, for read: StoredRead, _ done: @escaping () -> Void) {
        guard let entry = parts.first?.entry else { return done() }
        readPayload(at: entry) { [unowned self] payload in
            if payload == nil { read.unreadable.insert(entry.index) }
            verifyEntries(of: parts.drop { $0.entry == entry }, for: read, done)
        }
    }

    /// Reads the bytes of `range`. `respond` gets nil if they cannot be read now. If they are in memory, `respond` is
    /// called before this function returns.
    func read(_ range: StoredRange, _ respond: @escaping (ByteSlice?) -> Void) {
        locator.withPositions(of: uncached([range])) { [unowned self] _ in readLocated(range, respond) }
    }

    /// Reads the timestamp of entry `index`, in milliseconds since 1970. `respond` gets nil if the entry is deleted or
    /// unreadable.
    package func readTime(ofEntry index: UInt64, _ respond: @escaping (Int64?) -> Void) {
        if let entry = storage.cache.entry(index) { return respond(entry.timestamp) }
        locator.withPositions(of: [index]) { [unowned self] _ in
            guard let location = storage.log.location(of: index) else { return respond(nil) }
            storage.readEntry(location) { respond($0?.timestamp) }
        }
    }

    /// Reads a whole entry, because a range in it does not match its checksums.
    private func readPayload(at location: EntryLocation, _ respond: @escaping (ByteSlice?) -> Void) {
        storage.readEntry(location) { [unowned self] entry in
            guard storage.log.holds(location) else { return respond(nil) }
            context.metrics.rereadEntries += 1
            if entry == nil { locator.suspect(location.index) }
            respond(entry?.payload.first)
        }
    }

    private func readFromDisk(_ part: FileRange, _ respond: @escaping (ByteSlice?) -> Void) {
        let range = part.range
        context.metrics.verifiedBytes += UInt64(range.length)
        storage.readRecords(part.entry.file, offset: part.start, count: range.length) { [unowned self] bytes in
            guard storage.log.holds(part.entry) else { return respond(nil) }
            guard let bytes, range.matches(bytes) else {
                return readPayload(at: part.entry) { payload in
                    respond(payload.map { range.batches(in: $0.slice(range.position, range.length).detached()) })
                }
            }
            respond(range.batches(in: bytes))
        }
    }

    private func readLocated(_ range: StoredRange, _ respond: @escaping (ByteSlice?) -> Void) {
        let read = StoredRead([range])
        locate(range, for: read)
        if let part = read.onDisk.first { return readFromDisk(part, respond) }
        guard let pieces = read.pieces(of: 0..<1) else { return respond(nil) }
        var writer = ByteWriter(capacity: range.length)
        for case .memory(let slice) in pieces { writer.bytes(slice) }
        respond(writer.finish())
    }
}
