import HoldfastKafkaWire

/// Special timestamps in a ListOffsets request.
enum OffsetLookup {
    static let latest: Int64 = -1
    static let earliest: Int64 = -2
}

extension ClusterClient {
    /// Offset of the first record that is not older than `timestamp`, or the end of the partition if there is none.
    /// - Parameter timestamp: milliseconds since 1970, or a value of `OffsetLookup`.
    func offset(of topic: String, _ partition: Int32, at timestamp: Int64) throws(HoldfastError) -> Int64 {
        try retrying("looking up an offset of \(topic)-\(partition)") { attempt throws(RequestError) in
            if attempt > 0 || self.metadata.leader(of: topic, partition) == nil {
                try self.refreshTopic(topic, attempt: attempt, maximumAttempts: Self.unknownTopicAttempts)
            }
            let found = try self.lookUp(topic, partition, timestamp)
            if found >= 0 || timestamp < 0 { return found }
            return try self.lookUp(topic, partition, OffsetLookup.latest)
        }
    }

    private func lookUp(
        _ topic: String, _ partition: Int32, _ timestamp: Int64
    ) throws(RequestError) -> Int64 {
        let wanted = ListOffsetsRequest.Partition(partitionIndex: partition, timestamp: timestamp)
        let response = try exchange(
            ListOffsetsRequest(replicaId: -1, topics: [.init(name: topic, partitions: [wanted])]),
            ListOffsetsResponse.self, .leader(topic: topic, partition: partition))
        guard let result = response.topics.first?.partitions.first, result.partitionIndex == partition else {
            throw .failed(.malformed("no offset for \(topic)-\(partition)"))
        }
        if result.errorCode.isError { throw Self.failure(result.errorCode, "\(topic)-\(partition)") }
        return result.offset
    }
}
