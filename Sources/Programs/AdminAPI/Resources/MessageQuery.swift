import HoldfastAdminCore
import HoldfastBroker
import HoldfastBytes
import HoldfastOperations
import HoldfastRecords
import HoldfastReports

/// Filter and limits of a request for `/messages`.
struct MessageQuery: SearchQuery {
    /// Upper bound for `limit` times `maximumBytes`, which limits the size of a response.
    private static let maximumResponseBytes = 4 << 20
    /// Maximum stored size of the headers that are decoded for one message, in bytes.
    static let maximumHeaderBytes = 256 << 10

    /// Name of the topic that is searched.
    var topic: ByteString = ""
    /// Id that a message must have.
    var id: ByteString?
    let isNewestFirst: Bool
    let limit: Int
    /// Size to which keys and values are truncated, in bytes.
    let maximumBytes: Int
    /// Earliest timestamp, in milliseconds since 1970.
    let time: Int64?
    let key: ByteSlice?
    private let text: [UInt8]

    init(_ parameters: inout Parameters) throws(AdminError) {
        isNewestFirst = try parameters.choice("order", "newest", "oldest") == "newest"
        limit = try parameters.integer("limit", in: 1...200) ?? 50
        maximumBytes = try parameters.integer("maxBytes", in: 0...Self.maximumResponseBytes / limit) ?? 4096
        time = try parameters.integer("time").map { Int64($0) }
        key = try parameters.text("key", maximumBytes: 4096).map { ByteSlice($0.bytes) }
        text = try parameters.text("contains")?.bytes ?? []
        id = try parameters.text("id")
    }

    var scope: SearchScope {
        var scope = SearchScope(limit: limit)
        scope.isNewestFirst = isNewestFirst
        scope.begin = time
        scope.isSelective = key != nil || id != nil || !text.isEmpty
        return scope
    }

    /// Maximum stored size of a message's headers, in bytes. Larger headers are not shown.
    var headerBytes: Int { min((512 << 10) / limit, Self.maximumHeaderBytes) }

    func matches(_ candidate: SearchCandidate) -> Bool {
        let message = MessageDocument(stored: candidate, query: self)
        let record = candidate.record
        // The raw bytes are searched first, so that few records have their headers decoded.
        if let key, record.key != key {
            guard record.key?.withUnsafeBytes({ $0.contains(bytes: key.array) }) == true,
                message.names.keys.contains(ByteString(key))
            else { return false }
        }
        if let id {
            guard candidate.bytes.withUnsafeBytes({ $0.contains(bytes: Array(id)) }), message.names.ids.contains(id)
            else { return false }
        }
        if text.isEmpty { return true }
        func hasText(_ bytes: ByteSlice?) -> Bool { bytes?.withUnsafeBytes { $0.contains(bytes: text) } ?? false }
        // Search the raw record first, which is fast. It also contains lengths and offsets, so confirm a match by
        // field.
        guard hasText(candidate.bytes) else { return false }
        return hasText(record.key) || hasText(record.value)
            || message.headers?.contains {
                hasText($0.value) || $0.name != QueueMessage.envelopeHeader && hasText(ByteSlice($0.name))
            } == true
    }

    func message(_ match: SearchCandidate, in key: PartitionKey, _ transactions: PartitionTransactions) -> Report<
        MessageFields
    > {
        [\.partition: key.partition] + MessageDocument(stored: match, query: self).document(transactions)
    }

    /// The messages, and the offsets that they cover in each of `ranges`.
    func page(of result: SearchResult<Message>, in ranges: [SearchRange]) -> Report<MessagePageFields> {
        let rests = result.remainders.map(\.offsets)
        let covered = zip(ranges, rests).map { range, rest in
            isNewestFirst ? (rest.upperBound, range.offsets.upperBound) : (range.offsets.lowerBound, rest.lowerBound)
        }
        let failedReads = result.remainders.count { $0.hasFailed }
        return [
            \.messages: result.messages, \.from: covered.map { "\($0.0)" }.joined(separator: ","),
            \.before: covered.map { "\($0.1)" }.joined(separator: ","), \.more: rests.contains { !$0.isEmpty },
            \.unreadable: failedReads + result.skipped, \.skipped: result.skipped,
        ]
    }
}
