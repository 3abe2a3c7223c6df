import HoldfastKafkaWire
import HoldfastSimulatedIO

/// Client that keeps asking leaders which of the newest topics exist. All answers must be consistent with each other.
final class TopicWatcher: KafkaClient {
    private static let newest = 4

    func begin() { step(after: random.between(1_000...500_000)) }

    private func step(after delay: UInt64) {
        simulation.after(delay) { [unowned self] in self.findLeader { [unowned self] in self.ask() } }
    }

    private func ask() {
        guard let leader else { return step(after: 50_000) }
        let streams = simulation.workload.streams.suffix(Self.newest)
        let before = streams.map { simulation.topicHistory.stage(of: $0.number) }
        let request = ListOffsetsRequest(
            replicaId: -1,
            topics: streams.map { .init(name: $0.name, partitions: [.init(partitionIndex: 0, timestamp: -1)]) })
        call(request, to: leader, as: ListOffsetsResponse.self) { [unowned self] response in
            if response == nil { self.forgetLeader() }
            for (topic, (stream, stage)) in zip(response?.topics ?? [], zip(streams, before)) {
                self.took(topic.partitions.first?.errorCode, of: stream, stage)
            }
            self.step(after: self.random.between(20_000...400_000))
        }
    }

    private func took(_ code: KafkaErrorCode?, of stream: Stream, _ before: TopicHistory.Stage) {
        switch code {
        case .some(.none), .unknownTopicOrPartition:
            let isThere = code != .unknownTopicOrPartition
            let wrong = simulation.topicHistory.told(stream.number, isThere: isThere, before: before)
            if let wrong { simulation.fail("\(name): \(wrong)") }
        default: forgetLeader()
        }
    }
}
