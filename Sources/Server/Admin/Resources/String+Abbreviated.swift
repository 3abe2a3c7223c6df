import HoldfastBytes
import HoldfastDigests

extension String {
    /// Maximum size in bytes of a text that is shown in full. Kafka clients can store 32 KiB in each name and id.
    private static let longestShown = 1024
    private static let abbreviationMark = "…#"

    /// The text itself or, if it is too long, a prefix followed by a hash. The result is short enough for a URL.
    var abbreviated: String {
        guard utf8.count > Self.longestShown else { return self }
        let hash = Digest.sha256.hash(ByteSlice(utf8: self)).uint64(at: 0)
        return String(unicodeScalars.prefix(200)) + Self.abbreviationMark + String(hash, radix: 16)
    }

    /// Whether the text contains the mark that `abbreviated` inserts.
    var mayBeAbbreviated: Bool {
        ByteSlice(utf8: self).withUnsafeBytes { $0.contains(bytes: Array(Self.abbreviationMark.utf8)) }
    }
}
