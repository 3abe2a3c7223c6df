import HoldfastAdminCore
import HoldfastBroker
import HoldfastBytes
import HoldfastRecords
import HoldfastReports
import HoldfastRocketMQGateway

/// Shows and finds the messages that RocketMQ clients have sent.
extension RocketMQConfiguration {
    /// Maximum number of keys that are shown. The record's key has all of them.
    private static let shownKeys = 16

    static func details(of record: Record, in batch: RecordBatchHeader, topic: ByteString) -> MessageDetails {
        guard let report = MessageReport(record, topic: topic) else {
            return MessageDetails(fields: ([\.rocketmq: JSONValue.null] as Report<MessageFields>).document)
        }
        let fields: Report<RocketMQMessageFields> = [
            \.id: report.id, \.tags: report.tags, \.keys: report.keys.prefix(shownKeys).map(\.abbreviated),
            \.retries: report.envelope.retryCount, \.bornTime: report.envelope.bornTimestamp,
            \.flag: report.envelope.flag, \.originalId: report.originalID, \.originalTopic: report.originalTopic,
        ]
        let message: Report<MessageFields> = [\.rocketmq: fields]
        return MessageDetails(fields: message.document, hiddenHeaders: MessageReport.headerNames)
    }

    static func names(of record: Record, topic: ByteString) -> (keys: [ByteString], ids: [ByteString]) {
        guard let report = MessageReport(record, topic: topic) else { return ([], []) }
        return (report.keys, [report.id, report.originalID].compactMap { $0 })
    }

    static func place(ofMessageID id: ByteString, in broker: Broker) -> (key: PartitionKey, offset: Int64)? {
        guard let locator = Locator(messageID: id), broker.isQueue(topic: locator.key.topic) == false,
            let end = broker.partition(locator.key)?.endOffset, locator.offset(near: end) < end
        else { return nil }
        return (locator.key, locator.offset(near: end))
    }
}
