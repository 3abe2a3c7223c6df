import HoldfastBroker
import HoldfastBytes
import HoldfastDigests
import HoldfastRecords

/// One message as `/messages` shows it.
struct MessageDocument {
    /// Most headers that are shown. An empty header takes two bytes in the log, and a thousand in an answer's memory.
    private static let maximumHeaders = 256

    /// The record without its headers.
    let record: Record
    /// The record as it is stored.
    let bytes: ByteSlice
    let batch: RecordBatchHeader
    let query: MessageQuery

    func document(_ transactions: PartitionTransactions) -> Document {
        let maximumBytes = query.maximumBytes
        let all = headers
        let (message, properties) = amqp(all ?? [])
        let own = message == nil ? [] : [QueueMessage.envelopeHeader, QueueMessage.historyHeader]
        let visible = (all ?? []).filter { !own.contains($0.name) }
        let sequence = (Int64(batch.baseSequence) + record.offset - batch.baseOffset) & Int64(Int32.max)
        let producer: Document = ["id": batch.producerId, "epoch": batch.producerEpoch, "sequence": sequence]
        let envelope = message.map { message -> Document in
            ["exchange": message.exchange, "routingKey": message.routingKey, "properties": Self.document(properties)]
        }
        return [
            "offset": record.offset, "timestamp": record.timestamp, "key": Self.document(record.key, maximumBytes),
            "value": Self.document(record.value, maximumBytes),
            "headers": visible.map { ["name": $0.name, "value": Self.document($0.value, .max)] as Document },
            "headersCut": all == nil, "compression": "\(batch.codec ?? .none)",
            "transaction": transactions.state(of: record.offset, in: batch),
            "producer": batch.hasProducer ? producer : Document?.none, "amqp": envelope,
            "death": Self.death(properties),
        ]
    }

    /// Nil if the headers are too large or too many, or if a name is not UTF-8.
    var headers: [RecordHeader]? {
        let size = bytes.count - (record.key?.count ?? 0) - (record.value?.count ?? 0)
        guard size <= query.headerBytes else { return nil }
        do {
            var records = RecordIterator(header: batch, body: bytes)
            return try records.next().flatMap { $0.headers.count <= Self.maximumHeaders ? $0.headers : nil }
        } catch {
            return nil
        }
    }

    /// The message is nil unless the record has a valid envelope.
    private func amqp(_ headers: [RecordHeader]) -> (QueueMessage?, MessageProperties) {
        guard !batch.isFromClient, let envelope = headers.first(where: { $0.name == QueueMessage.envelopeHeader })
        else { return (nil, MessageProperties()) }
        var whole = record
        whole.headers = [envelope]
        let (message, properties) = QueueMessage.read(whole, of: "")
        return message.envelope == envelope.value ? (message, properties) : (nil, MessageProperties())
    }

    private static func document(_ bytes: ByteSlice?, _ maximum: Int) -> Document? {
        guard let bytes else { return nil }
        let shown = bytes.slice(0, min(bytes.count, maximum))
        let sizes: Document = ["size": bytes.count, "cut": shown.count < bytes.count]
        // JSON takes six bytes for a control character. The cut may be inside a character, which has up to four bytes.
        let controls = shown.withUnsafeBytes { $0.count { $0 < 32 && $0 != 9 && $0 != 10 && $0 != 13 } }
        for dropped in 0...(shown.count < bytes.count ? min(3, shown.count / 2) : 0) where controls <= 1024 {
            let text = shown.withUnsafeBytes { String(validating: $0.dropLast(dropped), as: UTF8.self) }
            if let text { return sizes + ["encoding": "utf8", "data": text] }
        }
        return sizes + ["encoding": "base64", "data": Base64.encode(shown)]
    }

    private static func document(_ properties: MessageProperties) -> Document {
        let all: Document = [
            "contentType": properties.contentType, "contentEncoding": properties.contentEncoding,
            "headers": properties.headers?.json, "deliveryMode": properties.deliveryMode,
            "priority": properties.priority, "correlationId": properties.correlationID, "replyTo": properties.replyTo,
            "expiration": properties.expiration, "messageId": properties.messageID, "timestamp": properties.timestamp,
            "type": properties.type, "userId": properties.userID, "appId": properties.appID,
        ]
        return Document(all.members.filter { $0.1 != .null })
    }

    /// The newest entry of the header `x-death`.
    private static func death(_ properties: MessageProperties) -> Document? {
        guard let death = properties.headers?["x-death"]?.array?.first?.table, let queue = death["queue"]?.text else {
            return nil
        }
        var time: UInt64 = 0
        if case .timestamp(let seconds) = death["time"] {
            time = min(seconds, 1 << 40).converted(from: .seconds, to: .milliseconds)
        }
        return [
            "queue": queue, "reason": death["reason"]?.text ?? "", "exchange": death["exchange"]?.text ?? "",
            "count": death["count"]?.integer ?? 1, "time": time,
        ]
    }
}

extension PartitionTransactions {
    /// "open", "aborted" or "committed" for the record at `offset` of `batch`; nil if it belongs to no transaction.
    func state(of offset: Int64, in batch: RecordBatchHeader) -> String? {
        guard batch.isTransactional, !batch.isControl else { return nil }
        let producer = batch.producerId
        if open.contains(where: { $0.producer == producer && $0.firstOffset <= offset }) { return "open" }
        return aborted(from: offset, before: offset + 1).contains { $0.producer == producer } ? "aborted" : "committed"
    }
}
