/// Decides whether the size limit of a stream can have deleted messages: the rule Q19 of `Testing/Simulator.md`.
///
/// The limit counts stored bytes, which clients do not know. So the judge uses upper bounds. Its answers hold when a
/// client has read the stream from `start` to its end.
struct StreamJudge {
    private struct Record {
        /// Upper bound of the stored size, in bytes.
        let bytes: Int
        /// Number of messages that had been sent when a client first read this record.
        let sentBefore: Int
    }

    /// Upper bound of a message's batch header, properties and headers, in bytes. They take about 200.
    private static let overheadBytes = 400
    /// The same for a dead letter, which has up to four entries in `x-death`.
    private static let deadLetterOverheadBytes = 2_000
    /// Upper bound of the empty batch that a dropped duplicate leaves, in bytes.
    private static let duplicateBytes = 100

    /// Size limit in bytes; nil if the stream has none.
    private let limit: Int?
    private var records: [Int64: Record] = [:]
    private var duplicates = 0
    /// Offset before which the stream has deleted its records.
    var start: Int64 = 0

    init(limit: Int?) { self.limit = limit }

    /// Records that a client sends a message with the id of an earlier one.
    mutating func onDuplicateSent() { duplicates += 1 }

    /// Records that a client has read a message. `sentCount` is the number of messages that have been sent so far.
    mutating func onRead(at offset: Int64, bodyBytes: Int, isDeadLetter: Bool, sentCount: Int) {
        guard records[offset] == nil else { return }
        let overhead = isDeadLetter ? Self.deadLetterOverheadBytes : Self.overheadBytes
        records[offset] = Record(bytes: bodyBytes + overhead, sentBefore: sentCount)
    }

    /// Whether the limit can have deleted the message with this number. It deletes the oldest messages first.
    func mayBeDeleted(_ number: Int) -> Bool {
        limit != nil && start > 0 && !records.contains { $0.key >= start && $0.value.sentBefore <= number }
    }

    /// Checks that the messages that are left reach the limit, if any are deleted. Returns the violation, or nil.
    func audit() -> String? {
        guard let limit, start > 0 else { return nil }
        let kept = records.reduce(duplicates * Self.duplicateBytes) { $1.key >= start ? $0 + $1.value.bytes : $0 }
        if kept >= limit { return nil }
        return "Q19: the stream begins at offset \(start), but keeps at most \(kept) of \(limit) bytes"
    }
}
