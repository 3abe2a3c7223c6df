import HoldfastBytes

/// Limits the bytes that moves and compactions read. The limit grows with the writes of clients, which cause the work.
struct RewriteRate {
    /// Bytes that may be read for each byte that clients write. A compaction reads new records twice, and by default at
    /// most as many old ones.
    private static let bytesPerWrittenByte = 4
    /// Factor for the whole rate while space is short. A move may have to pass all live records before it frees any.
    private static let shortFactor = 8

    /// Number of bytes that may be read now; negative after a large read.
    var credit = 0
    private var creditedBytes = 0

    /// `writtenBytes` is the size of all entries so far, without rewritten batches.
    mutating func tick(_ settings: NodeSettings, writtenBytes: Int, isShort: Bool) {
        let base = max(settings.rewriteBytesPerSecond / max(settings.replication.ticks(in: .seconds(1)), 1), 1)
        let written = max(writtenBytes - creditedBytes, 0)
        creditedBytes += written
        let factor = isShort ? Self.shortFactor : 1
        let earned = base + Self.bytesPerWrittenByte * written
        credit = min(credit + earned * factor, settings.rewriteBytesPerSecond * factor)
    }
}
