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
        if items == recordCheck?.items {
            guard let job = recordCheck?.compressionJob(gateway.hub.replica) else { return false }
            link.hold(frame, during: job) { [weak self] in self?.recordCheck = $0 }
            return true
        }
        let batches = items.map { request.partitions[$0.position].records ?? .empty }
        let check = RecordCheck.job(items, batches, gateway.hub.replica)
        if RecordCheck.canRunInline(batches) {
            recordCheck = check()
            return false
        }
        link.hold(frame, during: check) { [weak self] in self?.recordCheck = $0 }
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
