import Bytes
import LogStore

/// Consecutive log entries in the format for peers: an answer to a backup, or a file of one.
package enum BackupPart {
    private static let suffix = ".entries"

    static func name(_ first: UInt64) -> String {
        String(repeating: "0", count: 20 - String(first).count) + String(first) + suffix
    }

    /// Index of the first entry in the file `name`; nil for any other kind of file.
    static func first(ofFile name: String) -> UInt64? {
        UInt64(name.prefix(20)).flatMap { Self.name($0) == name ? $0 : nil }
    }

    static func encode(_ entries: [LogEntry]) -> ByteSlice {
        var writer = ByteWriter(capacity: entries.reduce(0) { $0 + $1.wireSize })
        for entry in entries {
            entry.encodeWireHeader(into: &writer)
            for piece in entry.payload { writer.bytes(piece) }
        }
        return writer.finish()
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
