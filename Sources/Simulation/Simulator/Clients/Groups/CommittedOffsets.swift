import HoldfastBytes
import HoldfastKafkaWire

/// Fetches and checks the committed offsets of a group, through any client.
struct CommittedOffsets {
    let group: ByteString
    /// Index of the group in `GroupHistory`.
    let number: Int
    let topic: ByteString
    let partitions: Int

    /// Sends an OffsetFetch request through `client`, and checks the offsets. Calls `then` with one result per
    /// partition, or with an empty array if no response arrives.
    func sendRequest(
        by client: KafkaClient, at machine: Int, then: @escaping ([OffsetFetchResponse.Partition]) -> Void
    ) {
        let history = client.simulation.groupHistory
        let requestedAt = history.nextTimestamp()
        let thresholds = (0..<partitions).map { history.threshold(number, $0) }
        let topic = OffsetFetchRequest.Topic(name: topic, partitions: (0..<partitions).map(Int32.init))
        let request = OffsetFetchRequest(groups: [.init(groupId: group, topics: [topic])], requireStable: true)
        client.call(request, to: machine, as: OffsetFetchResponse.self) { response in
            let results = response?.groups.first?.topics.first?.partitions ?? []
            for result in results {
                let partition = Int(result.partitionIndex)
                if result.errorCode == .unstableOffsetCommit { client.simulation.coverage[.unstableOffsets] += 1 }
                guard result.errorCode == .none, thresholds.indices.contains(partition) else { continue }
                let wrong = history.fetched(
                    self.number, partition, result.committedOffset, threshold: thresholds[partition],
                    requestedAt: requestedAt)
                if let wrong { return client.simulation.fail("\(client.name), of \(self.group): \(wrong)") }
            }
            then(results)
        }
    }
}
