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
    /// Policy for a position outside the stored offsets, for example after old records were deleted. `fail` makes
    /// `poll` throw; `earliest` continues at the first stored record, and `latest` at the end.
    public enum OutOfRange: Sendable { case fail, earliest, latest }

    public var client = ClientSettings()
    /// Maximum time that a broker waits for `minimumBytes` of records before it responds to a fetch.
    public var maximumWaitMilliseconds = 500
    public var minimumBytes = 1
    /// Maximum size of one fetch response. A single batch that is larger is still sent whole.
    public var maximumBytes = 50 << 20
    /// Maximum size of one partition's records in a fetch response.
    public var maximumPartitionBytes = 4 << 20
    /// Maximum decompressed size of one batch. `poll` also stops decoding once its batches add up to this size.
    public var maximumDecompressedBytes = 128 << 20
    public var outOfRange = OutOfRange.fail
    public var checksChecksums = true

    public init() {}
}
