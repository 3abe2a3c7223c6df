import HoldfastBytes
import HoldfastLogStore

/// Consecutive log entries in the peer protocol's format: one reply to a backup client, or one object of a backup.
package enum BackupPart {
    static func encode(_ entries: [LogEntry]) -> ByteSlice {
        var writer = ByteWriter(capacity: entries.reduce(0) { $0 + $1.wireSize })
        for entry in entries {
            entry.encodeWireHeader(into: &writer)
            for piece in entry.payload { writer.bytes(piece) }
        }
        return writer.finish()
    }

    /// Finds all entries with an intact header. After a damaged header, the search for the next header goes byte by
    /// byte. A record's bytes may look like an entry, so the caller must check the chain checksums.
    static func find(in bytes: ByteSlice) -> [SalvagedEntry] {
        var rest = bytes
        var entries = [SalvagedEntry]()
        while rest.count >= LogEntry.wireHeaderSize {
            var reader = ByteReader(rest)
            do {
                entries.append(try LogEntry.salvageWire(from: &reader))
                rest = rest.dropFirst(reader.position)
            } catch {
                rest = rest.dropFirst(1)
            }
        }
        return entries
    }

    /// Decodes one or more entries, and checks their checksums and indexes.
    package static func decode(_ bytes: ByteSlice, first: UInt64) throws(DecodeError) -> [LogEntry] {
        var reader = ByteReader(bytes)
        var entries: [LogEntry] = []
        repeat {
            let entry = try LogEntry.decodeWire(from: &reader)
            guard entry.index < 1 << 62, entry.index == first + UInt64(entries.count) else {
                throw .badValue("entry index", Int64(clamping: entry.index))
            }
            entries.append(entry)
        } while !reader.isAtEnd
        return entries
    }
}
