import HoldfastAdminCore
import HoldfastBroker
import HoldfastBytes
import HoldfastConfiguration
import HoldfastDigests
import HoldfastOperations
import HoldfastRecords
import HoldfastReports

/// One message as `/messages` shows it.
struct MessageDocument {
    /// Maximum number of headers shown. The limit bounds memory: an empty header takes two bytes in the log, but about
    /// a thousand while the response is built.
    private static let maximumHeaders = 256

    let stored: SearchCandidate
    let query: MessageQuery

    private var record: Record { stored.record }
    private var batch: RecordBatchHeader { stored.batch }

    func document(_ transactions: PartitionTransactions) -> Report<MessageFields> {
        let maximumBytes = query.maximumBytes
        let all = headers
        var whole = record
        whole.headers = all ?? []
        let details = Protocols.all.map { $0.details(of: whole, in: batch, topic: query.topic) }
        let hidden = details.flatMap(\.hiddenHeaders)
        let visible = (all ?? []).filter { !hidden.contains($0.name) }
        let sequence = (Int64(batch.baseSequence) + record.offset - batch.baseOffset) & Int64(Int32.max)
        let producer: Document = ["id": batch.producerId, "epoch": batch.producerEpoch, "sequence": sequence]
        let shown = visible.map { ["name": $0.name, "value": Self.document($0.value, .max)] as Document }
        let common: Report<MessageFields> = [
            \.offset: record.offset, \.timestamp: record.timestamp, \.key: Self.document(record.key, maximumBytes),
            \.value: Self.document(record.value, maximumBytes),
            \.headers: shown,
            \.headersCut: all == nil, \.compression: "\(batch.codec ?? .none)",
            \.transaction: transactions.state(of: record.offset, in: batch),
            \.producer: batch.hasProducer ? producer : Document?.none,
        ]
        return details.reduce(common) { $0 + Report($1.fields) }
    }

    /// Headers of the record; nil if they are too large or too many, or if a name is not UTF-8.
    var headers: [RecordHeader]? { headers(maximumBytes: query.headerBytes) }

    /// Keys and ids by which clients of any protocol know the message.
    var names: (keys: [ByteString], ids: [ByteString]) {
        var whole = record
        whole.headers = headers(maximumBytes: MessageQuery.maximumHeaderBytes) ?? []
        let all = Protocols.all.map { $0.names(of: whole, topic: query.topic) }
        return (all.flatMap(\.keys), all.flatMap(\.ids))
    }

    private func headers(maximumBytes: Int) -> [RecordHeader]? {
        let size = stored.bytes.count - (record.key?.count ?? 0) - (record.value?.count ?? 0)
        guard size <= maximumBytes else { return nil }
        return stored.decoded().flatMap { $0.headers.count <= Self.maximumHeaders ? $0.headers : nil }
    }

    private static func document(_ bytes: ByteSlice?, _ maximum: Int) -> Report<PayloadFields>? {
        guard let bytes else { return nil }
        let shown = bytes.slice(0, min(bytes.count, maximum))
        let sizes: Report<PayloadFields> = [\.size: bytes.count, \.cut: shown.count < bytes.count]
        // Show the bytes as text if they are UTF-8 with few control characters, each of which takes six bytes in JSON.
        // Truncation may have split the last character, so try dropping up to three trailing bytes.
        let controls = shown.withUnsafeBytes { $0.count { $0 < 32 && $0 != 9 && $0 != 10 && $0 != 13 } }
        for dropped in 0...(shown.count < bytes.count ? min(3, shown.count / 2) : 0) where controls <= 1024 {
            let text = shown.withUnsafeBytes { String(validating: $0.dropLast(dropped), as: UTF8.self) }
            if let text { return sizes + [\.encoding: "utf8", \.data: text] }
        }
        return sizes + [\.encoding: "base64", \.data: Base64.encode(shown)]
    }
}

extension PartitionTransactions {
    /// "open", "aborted" or "committed" for the record at `offset` of `batch`; nil if it belongs to no transaction.
    package func state(of offset: Int64, in batch: RecordBatchHeader) -> String? {
        guard batch.isTransactional, !batch.isControl else { return nil }
        let producer = batch.producerId
        if open.contains(where: { $0.producer == producer && $0.firstOffset <= offset }) { return "open" }
        return aborted(from: offset, before: offset + 1).contains { $0.producer == producer } ? "aborted" : "committed"
    }
}
