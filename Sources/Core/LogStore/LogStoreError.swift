import HoldfastPorts

/// Reason why a log cannot be used. Do not start an empty one instead: vote and acknowledged entries would be lost.
package enum LogStoreError: Error, Equatable, Sendable {
    case disk(DiskError)
    case notEmpty(directory: String)
    /// `term-and-vote` is missing: the directory was never formatted, or has lost the file.
    case notFormatted(path: String)
    case stateDamaged(path: String, what: String)
    case missingSegment(directory: String, first: UInt64, last: UInt64)
    /// Both copies of a segment's header are damaged, and so is the header of its first entry.
    case segmentDamaged(path: String)
    /// The log starts at entry `logStart`, and no usable snapshot covers the entries before.
    case missingSnapshot(directory: String, logStart: UInt64, what: String)
    /// The files contradict each other in a way that no crash can produce.
    case inconsistent(path: String, what: String)
    case damaged(path: String, index: UInt64)
    /// The file is intact, but `field` has a value that only another build knows.
    case unknownVersion(path: String, field: String, UInt32)
}

extension LogStoreError {
    /// Whether this node has permanently lost data that the log needs.
    package var isLoss: Bool {
        switch self {
        case .notFormatted, .stateDamaged, .missingSegment, .segmentDamaged, .missingSnapshot: true
        case .disk, .notEmpty, .inconsistent, .damaged, .unknownVersion: false
        }
    }
}

extension LogStoreError: CustomStringConvertible {
    package var description: String {
        switch self {
        case .disk(let failure): "\(failure)"
        case .notEmpty(let directory): "\(directory) is not empty: refusing to format it"
        case .notFormatted(let path): "\(path) is missing: the directory was never formatted, or has lost its vote"
        case .stateDamaged(let path, let what): "term and vote in \(path) are unreadable: \(what)"
        case .missingSegment(let directory, let first, let last):
            "\(directory) is missing the segment with entries \(first) to \(last)"
        case .segmentDamaged(let path):
            "\(path): both copies of the segment header and the first entry's header are damaged"
        case .missingSnapshot(let directory, let logStart, let what):
            "\(directory) starts at entry \(logStart) without a usable snapshot before it: \(what)"
        case .inconsistent(let path, let what): "\(path): \(what)"
        case .damaged(let path, let index): "entry \(index) in \(path) is damaged"
        case .unknownVersion(let path, let field, let value):
            "\(path) has \(field) \(value), which this build cannot read. Another build of Holdfast wrote this data, "
                + "and it is unchanged. Run that build. To leave an older one, start a new cluster in an empty "
                + "directory, and copy the topics with 'holdfast import kafka'"
        }
    }
}

func wrapDiskError<Result>(_ body: () throws(DiskError) -> Result) throws(LogStoreError) -> Result {
    do {
        return try body()
    } catch {
        throw .disk(error)
    }
}
