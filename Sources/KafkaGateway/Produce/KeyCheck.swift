import Broker
import Bytes
import GatewayCore
import KafkaWire
import Node
import Records

/// Result of `CompressedKeys` for one produce request.
struct KeyCheck: Sendable {
    /// Records of one partition that need the check.
    struct Item: Equatable, Sendable {
        /// Position in `ProduceRequest.partitions`.
        let position: Int
        /// The topic's `max.message.bytes`.
        let maximumBytes: Int
    }

    let items: [Item]
    /// Errors by position in `ProduceRequest.partitions`.
    private(set) var refusals: [Int: BrokerError] = [:]

    /// Decompresses the records, so the event loop must not call it.
    init(_ items: [Item], of request: ProduceRequest) {
        self.items = items
        var keys = CompressedKeys()
        for item in items {
            let records = request.partitions[item.position].records ?? .empty
            refusals[item.position] = keys.refusal(of: records, maximumBytes: item.maximumBytes)
        }
    }
}

extension KafkaSession {
    /// Holds a request with compressed records for a compacted topic until another thread has checked their keys.
    /// Returns false if the request can be handled now. If settings or rights change meanwhile, the check is repeated.
    func holdForKeyCheck(_ request: ProduceRequest, frame: ByteSlice) -> Bool {
        let items = itemsToCheck(request)
        if items.isEmpty { keyCheck = nil }
        if items.isEmpty || items == keyCheck?.items { return false }
        link.hold(frame, during: { KeyCheck(items, of: request) }) { [weak self] in self?.keyCheck = $0 }
        return true
    }

    /// Leaves out records that will be refused anyway: a client without rights must not cause any decompression.
    private func itemsToCheck(_ request: ProduceRequest) -> [KeyCheck.Item] {
        var items: [KeyCheck.Item] = []
        for topic in request.topics {
            for position in topic.partitions {
                guard let records = request.partitions[position].records, RecordBatch.hasCompressed(records),
                    let number = topicNumber(topic.name), gateway.broker.isCompacted(topic: number),
                    replica.admission != nil, !link.mustLogIn, !link.isForwarded,
                    rights.allow(.write, .topic, topic.name.text)
                else { continue }
                let settings = gateway.broker.settings(ofTopic: number)
                items.append(KeyCheck.Item(position: position, maximumBytes: settings.maximumMessageBytes))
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
