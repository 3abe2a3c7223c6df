import HoldfastBroker
import HoldfastBytes
import HoldfastRecords
import Testing

@testable import HoldfastNode

extension Leader {
    /// Admits a batch whose records have their value as their id.
    func admit(ids values: [String], to topic: UInt32, in producer: ProducerIdentity? = nil) throws -> AdmissionOutcome?
    {
        var builder = RecordBatchBuilder(
            producerId: producer?.id ?? -1, producerEpoch: producer?.epoch ?? -1, baseSequence: 0,
            attributes: producer == nil ? 0 : RecordBatch.transactionalBit)
        for value in values.map(ByteSlice.init(utf8:)) {
            builder.append(key: nil, value: value, headers: [.init(name: "message-id", value: value)], timestamp: 0)
        }
        let batch = builder.finish()
        var ids = ProducedIDs(try #require(idHasher(ofTopic: topic)))
        try ids.add(batch, try RecordBatchHeader(batch), body: batch.dropFirst(RecordBatchHeader.size))
        return admit(batch, to: PartitionKey(topic: topic, partition: 0), mayJoin: true, ids: ids)
    }
}
