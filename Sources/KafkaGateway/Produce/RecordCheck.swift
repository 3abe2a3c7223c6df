import Broker
import Bytes
import GatewayCore
import KafkaWire
import Node
import Records

/// Result of `RecordInspector` for one produce request.
struct RecordCheck: Sendable {
    /// Records of one partition that need the check.
    struct Item: Equatable, Sendable {
        /// Position in `ProduceRequest.partitions`.
        let position: Int
        /// The topic's `max.message.bytes`.
        let maximumBytes: Int
        /// Maximum size of a message's body if the topic is a queue; otherwise nil.
        let maximumBody: Int?
    }

    let items: [Item]
    /// Errors by position in `ProduceRequest.partitions`.
    private(set) var refusals: [Int: BrokerError] = [:]

    /// Reads all records, and decompresses them if necessary.
    init(_ items: [Item], of request: ProduceRequest) {
        self.items = items
        var inspector = RecordInspector()
        for item in items {
            let records = request.partitions[item.position].records ?? .empty
            refusals[item.position] = inspector.refusal(
                of: records, maximumBytes: item.maximumBytes, maximumBody: item.maximumBody)
        }
    }
}

extension KafkaSession {
    /// Maximum size of the uncompressed records that the event loop inspects itself for one request, in bytes.
    private static let inspectedAtOnce = 32 << 10

    /// Holds a request for a queue or a compacted topic until another thread has inspected its records.
    /// Returns false if the request can be handled now. If settings or rights change meanwhile, the check is repeated.
    func holdForRecordCheck(_ request: ProduceRequest, frame: ByteSlice) -> Bool {
        let items = itemsToCheck(request)
        if items.isEmpty { recordCheck = nil }
        if items.isEmpty || items == recordCheck?.items { return false }
        let fields = items.compactMap { request.partitions[$0.position].records }
        let size = fields.reduce(0) { $0 + $1.count }
        if size <= Self.inspectedAtOnce, !fields.contains(where: RecordBatch.hasCompressed) {
            recordCheck = RecordCheck(items, of: request)
            return false
        }
        link.hold(frame, during: { RecordCheck(items, of: request) }) { [weak self] in self?.recordCheck = $0 }
        return true
    }

    /// Leaves out records that will be refused anyway: a client without rights must not cause any decompression.
    private func itemsToCheck(_ request: ProduceRequest) -> [RecordCheck.Item] {
        var items: [RecordCheck.Item] = []
        for topic in request.topics {
            for position in topic.partitions {
                guard let records = request.partitions[position].records, let number = topicNumber(topic.name)
                else { continue }
                let isQueue = gateway.broker.isQueue(topic: number) == true
                guard isQueue || gateway.broker.isCompacted(topic: number) && RecordBatch.hasCompressed(records),
                    replica.admission != nil, !link.mustLogIn, !link.isForwarded,
                    rights.allow(.write, .topic, topic.name.text)
                else { continue }
                let maximumBytes = gateway.broker.settings(ofTopic: number).maximumMessageBytes
                let maximumBody = isQueue ? replica.desk?.maximumMessageBytes ?? maximumBytes : nil
                items.append(RecordCheck.Item(position: position, maximumBytes: maximumBytes, maximumBody: maximumBody))
            }
        }
        return items
    }
}

extension RecordBatch {
    /// Whether one of the batches names a codec. Reads only lengths and attributes, and stops at a malformed batch.
    fileprivate static func hasCompressed(_ batches: ByteSlice) -> Bool {
        var start = 0
        while batches.count - start >= RecordBatchHeader.size {
            if batches.int16(at: start + 21) & 7 != 0 { return true }
            let length = 12 + Int(batches.int32(at: start + 8))
            if length < RecordBatchHeader.size { break }
            start += length
        }
        return false
    }
}
