import HoldfastBytes

/// Settings for reading from tiered storage. Sizes are in bytes.
package struct RemoteReadSettings: Sendable {
    /// Memory for blocks, with those that are being downloaded. The indexes of remote segments get another eighth of
    /// it.
    package var cacheBytes = 128 << 20
    /// Approximate size of a *block*: the rows of a remote segment that one GET downloads. The chunks of common stores
    /// divide it; see `CachedRemoteSegmentIndex`. Blocks are smaller while many segments are read; see
    /// `RemoteSegmentStreams`.
    package var blockBytes = 8 << 20
    /// Number of blocks that are downloaded ahead of a reader.
    package var blocksAhead = 4
    /// Maximum number of open GETs. Uploads have limits of their own.
    package var requests = 8
    /// Time after which a reader that waits for a download gets a retriable error. The download goes on.
    package var waitTime = Duration.seconds(5)
    /// Time for which readers get the error of a failed download, before they may retry it.
    package var retryPause = Duration.seconds(1)
    /// Time for which a block stays after a read, although others wait for memory. See `RemoteSegmentCache`.
    package var keepTime = Duration.seconds(1)

    package init() {}
}

/// Counters of a `RemoteSegmentReader` since the process started.
package struct RemoteReadMetrics: Sendable {
    /// Number of GETs that have ended, and of those among them that have failed or brought damaged bytes.
    package var requests: UInt64 = 0
    package var failures: UInt64 = 0
    package var downloadedBytes: UInt64 = 0
    /// Bytes that readers have got from the cache.
    package var servedBytes: UInt64 = 0
    /// Number of readers that have waited for `RemoteReadSettings.waitTime` in vain.
    package var timeouts: UInt64 = 0
}
