import Synchronization

/// Statistics of the disk threads, readable from any thread.
package final class DiskMetrics: Sendable {
    /// Duration of each `fdatasync` by the log writer, in nanoseconds.
    package let syncTimes = LogLinearHistogram()
    package let writeBytes = LogLinearHistogram()
    /// Number of writes that bypassed the page cache.
    package let directWrites = Atomic<UInt64>(0)
    /// Number of batches in each group commit.
    package let batchesPerGroupCommit = LogLinearHistogram()
}
