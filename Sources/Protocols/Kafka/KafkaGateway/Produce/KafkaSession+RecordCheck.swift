import HoldfastAccess
import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastKafkaWire
import HoldfastOperations

extension KafkaSession {
    /// Holds a request until another thread has checked its records, if their topics have rules for each record.
    /// Returns false if the request can be handled now. If settings or permissions change meanwhile, the check is
    /// repeated.
    func holdForRecordCheck(_ request: ProduceRequest, frame: ByteSlice) -> Bool {
        let items = itemsToCheck(request)
        guard !items.isEmpty else {
            if recordCheck != nil { recordCheck = nil }
            return false
        }
        let replica = gateway.hub.replica
        if items != recordCheck?.items {
            let batches = items.map { request.partitions[$0.position].records ?? .empty }
            recordCheck = RecordCheck.inline(items, batches, replica)
            if recordCheck == nil { return hold(frame, during: RecordCheck.job(items, batches, replica)) }
        }
        return recordCheck?.compressionJob(replica).map { hold(frame, during: $0) } ?? false
    }

    private func hold(_ frame: ByteSlice, during job: @escaping @Sendable () -> RecordCheck) -> Bool {
        link.hold(frame, during: job) { [weak self] in self?.recordCheck = $0 }
        return true
    }

    /// Lists the partitions whose records need a check. Skips records that will be refused anyway, so that a client
    /// without permissions cannot cause any decompression.
    private func itemsToCheck(_ request: ProduceRequest) -> [RecordCheck.Item] {
        var items: [RecordCheck.Item] = []
        for topic in request.topics {
            for position in topic.partitions {
                guard let records = request.partitions[position].records,
                    request.partitions[position].placement == nil, let number = topicNumber(topic.name),
                    let rules = RecordRules(for: records, topic: number, link.hub.replica), !link.mustLogIn,
                    !link.isForwarded,
                    permissions.allow(.write, .topic, ByteString(topic.name))
                else { continue }
                items.append(RecordCheck.Item(position: position, rules: rules))
            }
        }
        return items
    }
}
