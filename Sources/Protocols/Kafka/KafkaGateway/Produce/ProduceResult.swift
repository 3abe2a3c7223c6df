import HoldfastBytes
import HoldfastKafkaWire

/// Result of a produce request that waits for its log entries. It is encoded when it is sent, because batches may be
/// refused until then. To save memory, a result for one partition has no arrays.
struct ProduceResult {
    /// Result for one partition whose batches were accepted.
    struct Appended {
        let partition: Int32
        let baseOffset: Int64
        /// Append time in milliseconds since 1970; -1 unless the topic uses LogAppendTime.
        let logAppendTime: Int64
        let logStartOffset: Int64

        init(_ partition: Int32, _ baseOffset: Int64, _ logAppendTime: Int64, _ logStartOffset: Int64) {
            self.partition = partition
            self.baseOffset = baseOffset
            self.logAppendTime = logAppendTime
            self.logStartOffset = logStartOffset
        }
    }

    private final class Full {
        let response: ProduceResponse
        /// Idempotent producer, if any, of each partition's first batch, in the order of `response.partitions`.
        let origins: [BatchOrigin?]

        init(_ response: ProduceResponse, _ origins: [BatchOrigin?]) {
            self.response = response
            self.origins = origins
        }
    }

    /// Size of the request's frame, in bytes. The frame stays in memory, because the result refers to names in it.
    private let requestBytes: Int32
    private let version: Int16
    private let correlationId: Int32
    private let throttleTimeMs: Int32
    /// Name of the topic; unused if `full` is set.
    private let topicName: ByteSlice
    /// Id of the topic if the request has one; unused if `full` is set.
    private let topicID: KafkaUUID?
    private let appended: Appended
    private let origin: BatchOrigin?
    /// Complete response; nil if the result is success for the request's only partition.
    private var full: Full?

    /// Success for a request with one partition.
    init(
        to request: ByteSlice, _ header: KafkaRequestHeader, topic: KafkaTopicRange, _ appended: Appended,
        _ origin: BatchOrigin?, throttleTimeMs: Int32
    ) {
        requestBytes = Int32(clamping: request.count)
        version = header.apiVersion
        correlationId = header.correlationId
        self.throttleTimeMs = throttleTimeMs
        topicName = topic.name
        topicID = topic.id
        self.appended = appended
        self.origin = origin
    }

    /// Creates a result from a complete response. `origins` has one element for each of `response.partitions`.
    init(
        to request: ByteSlice, _ header: KafkaRequestHeader, _ response: ProduceResponse, _ origins: [BatchOrigin?]
    ) {
        requestBytes = Int32(clamping: request.count)
        version = header.apiVersion
        correlationId = header.correlationId
        throttleTimeMs = response.throttleTimeMs
        topicName = .empty
        topicID = nil
        appended = Appended(-1, -1, -1, -1)
        origin = nil
        full = Full(response, origins)
    }

    var hasError: Bool { full?.response.partitions.contains { $0.errorCode.isError } ?? false }

    var heldBytes: Int {
        let partitions = full?.response.partitions.count ?? 0
        return Int(requestBytes) + MemoryLayout<Self>.size + partitions * MemoryLayout<ProduceResponse.Partition>.size
    }

    var response: ProduceResponse {
        if let full { return full.response }
        var response = ProduceResponse(throttleTimeMs: throttleTimeMs)
        response.append(topic: topicName, id: topicID, partitions: [ProduceResponse.Partition(appended)])
        return response
    }

    /// Calls `failure` for each successful partition. A returned error replaces the success; nil keeps the success.
    mutating func failStored(
        _ failure: (KafkaTopicRange, ProduceResponse.Partition, BatchOrigin?) -> ProduceResponse.Partition?
    ) {
        let old = response
        let origins = full?.origins ?? [origin]
        var new = ProduceResponse(throttleTimeMs: throttleTimeMs)
        for topic in old.topics {
            new.append(
                topic: topic.name, id: topic.id,
                partitions: topic.partitions.map { position in
                    let partition = old.partitions[position]
                    return partition.errorCode.isError
                        ? partition : failure(topic, partition, origins[position]) ?? partition
                })
        }
        full = Full(new, origins)
    }

    func encode(into writer: inout ByteWriter) {
        if let full {
            full.response.encodeFrame(into: &writer, version: version, correlationId: correlationId)
        } else {
            ProduceResponse.encodeFrame(
                into: &writer, version: version, correlationId: correlationId, topic: topicName, id: topicID,
                partition: ProduceResponse.Partition(appended), throttleTimeMs: throttleTimeMs)
        }
    }
}

extension ProduceResponse.Partition {
    init(_ appended: ProduceResult.Appended) {
        self.init()
        index = appended.partition
        baseOffset = appended.baseOffset
        logAppendTimeMs = appended.logAppendTime
        logStartOffset = appended.logStartOffset
    }
}
