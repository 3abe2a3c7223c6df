import HoldfastKafkaWire

/// Committed offsets of a group, which any client may request.
struct CommittedOffsets {
    let group: String
    /// Number of the group in `GroupHistory`.
    let number: Int
    let topic: String
    let partitions: Int

    /// Lets `client` request and check the offsets. `then` gets one answer per partition; none if there is no response.
    func sendRequest(
        by client: KafkaClient, at machine: Int, then: @escaping ([OffsetFetchResponse.Partition]) -> Void
    ) {
        let history = client.simulation.groupHistory
        let requestedAt = history.nextTimestamp()
        let floors = (0..<partitions).map { history.floor(number, $0) }
        let topic = OffsetFetchRequest.Topic(name: topic, partitions: (0..<partitions).map(Int32.init))
        let request = OffsetFetchRequest(groups: [.init(groupId: group, topics: [topic])], requireStable: true)
        client.call(request, to: machine, as: OffsetFetchResponse.self) { response in
            let answers = response?.groups.first?.topics.first?.partitions ?? []
            for answer in answers {
                let partition = Int(answer.partitionIndex)
                if answer.errorCode == .unstableOffsetCommit { client.simulation.coverage[.unstableOffsets] += 1 }
                guard answer.errorCode == .none, floors.indices.contains(partition) else { continue }
                let wrong = history.fetched(
                    self.number, partition, answer.committedOffset, floor: floors[partition], requestedAt: requestedAt)
                if let wrong { return client.simulation.fail("\(client.name), of \(self.group): \(wrong)") }
            }
            then(answers)
        }
    }
}
