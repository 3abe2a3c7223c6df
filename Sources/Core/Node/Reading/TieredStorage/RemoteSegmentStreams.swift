import HoldfastBroker
import HoldfastBytes

/// Divides the cache of blocks among the *streams*: the remote segments that are being read. With blocks of a fixed
/// size, many streams would evict each other's unread bytes, and download them again.
struct RemoteSegmentStreams {
    /// Time after which a stream without a read has ended.
    private static let idleTime = Duration.seconds(30)
    /// Largest factor by which blocks shrink.
    private static let maximumDivisor = 256

    private let settings: RemoteReadSettings
    private var lastReads: [RemoteSegmentID: Instant] = [:]

    init(_ settings: RemoteReadSettings) { self.settings = settings }

    /// Memory for the current block of one stream and the blocks ahead of it, in bytes.
    var bytesPerStream: Int { lastReads.count > 1 ? settings.cacheBytes / 4 * 3 / lastReads.count : .max }

    /// Size of blocks of which each stream can have two, in bytes.
    var blockBytes: Int {
        var size = settings.blockBytes
        while size > max(bytesPerStream / 2, settings.blockBytes / Self.maximumDivisor, 4) { size /= 2 }
        return size
    }

    mutating func onRead(_ segment: RemoteSegment, now: Instant) { lastReads[segment.id] = now }

    /// Moves a stream that has reached the end of `segment` to the partition's next remote segment.
    mutating func onFinished(_ segment: RemoteSegment, next: RemoteSegment?, now: Instant) {
        lastReads[segment.id] = nil
        if let next { onRead(next, now: now) }
    }

    mutating func removeIdle(now: Instant) {
        if !lastReads.isEmpty { lastReads = lastReads.filter { now - $0.value < Self.idleTime } }
    }
}
