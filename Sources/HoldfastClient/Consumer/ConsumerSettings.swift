/// Position at which a consumer begins to read a partition.
public enum StartPosition: Equatable, Sendable {
    /// The first stored record.
    case earliest
    /// The end of the partition: only records that are committed later are read.
    case latest
    case offset(Int64)
    /// The first record that is not older than this time, in milliseconds since 1970.
    case timestamp(milliseconds: Int64)
}

public struct ConsumerSettings: Sendable {
    /// Reaction if the position is outside the stored offsets, for example after old records were deleted. `fail` makes
    /// `poll` throw; `earliest` and `latest` continue at the first stored record or at the end.
    public enum OutOfRange: Sendable { case fail, earliest, latest }

    public var client = ClientSettings()
    /// Maximum time that a broker waits for `minimumBytes` before it answers.
    public var maximumWaitMilliseconds = 500
    public var minimumBytes = 1
    /// Maximum size of one answer. A single batch that is larger is still sent whole.
    public var maximumBytes = 50 << 20
    /// Maximum size of the records that one answer has for one partition.
    public var maximumPartitionBytes = 4 << 20
    /// Maximum decompressed size of a batch. One `poll` stops decoding when its records have this size in total.
    public var maximumDecompressedBytes = 128 << 20
    public var outOfRange = OutOfRange.fail
    public var checksChecksums = true

    public init() {}
}
