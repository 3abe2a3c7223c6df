import HoldfastAccess
import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastKafkaWire

/// Describes partitions for one DescribeTopicPartitions request (KIP-966), sorted by topic name and partition index.
/// The number of partitions in a response is limited. The response tells the client where to continue.
final class PartitionPages {
    /// Maximum number of partitions in one response, even if the client allows more; the same as in Kafka.
    private static let maximumPartitions = 2000

    private let session: KafkaSession
    private let request: DescribeTopicPartitionsRequest
    /// False if this node may lack topics. Unknown topics then get a retriable error.
    private let isAuthoritative: Bool
    private let replicas: Replicas
    /// Number of partitions that still fit into the response. A topic that is listed without partitions counts as one.
    private var remaining: Int
    private var response = DescribeTopicPartitionsResponse()

    init(for session: KafkaSession, _ request: DescribeTopicPartitionsRequest, isAuthoritative: Bool) {
        self.session = session
        self.request = request
        self.isAuthoritative = isAuthoritative
        replicas = Replicas(session.gateway)
        remaining = min(max(Int(request.responsePartitionLimit), 1), Self.maximumPartitions)
    }

    private var permissions: Permissions { session.permissions }

    /// Builds the page in steps: the client may have permission to see only a few of very many topics.
    func build(_ completion: @escaping (DescribeTopicPartitionsResponse) -> Void) {
        let start = request.cursor?.topicName ?? ""
        let requested = request.topics
        var named = requested[requested.lowerBound { $0.name < start }...]
        if let cursor = request.cursor, cursor.partitionIndex < 0 || !requested.isEmpty && named.first?.name != start {
            return completion(request.failing(.invalidRequest))
        }
        var numbers = requested.isEmpty ? permissions.view.topicNumbers(from: start) : []
        session.scans.run(for: session.link) { [self] in
            if let topic = named.popFirst() { return visit(topic.name) }
            guard let number = numbers.popFirst() else { return false }
            guard let topic = permissions.view.summary(ofTopic: number, for: .describe) else { return true }
            return visit(topic.name)
        } then: { [self] isComplete in
            if isComplete { completion(response) }
        }
    }

    /// Adds a topic to the page. Returns false if the page is full.
    private func visit(_ name: ByteString) -> Bool {
        if remaining <= 0 {
            response.nextCursor = KafkaPartitionCursor.with { $0.topicName = name }
        } else {
            add(name, from: name == request.cursor?.topicName ? Int(request.cursor?.partitionIndex ?? 0) : 0)
        }
        return response.nextCursor == nil
    }

    private func add(_ name: ByteString, from first: Int) {
        if let refusal = permissions.refusal(.describe, .topic, name) {
            response.topics.append(.init(errorCode: refusal, name: name, partitions: []))
            remaining -= 1
            return
        }
        guard let topic = permissions.view.topic(named: name) else {
            let isLegal = TopicName.invalidReason(of: name) == nil
            let missing: KafkaErrorCode = isAuthoritative ? .unknownTopicOrPartition : .leaderNotAvailable
            response.topics.append(
                .init(errorCode: isLegal ? missing : .invalidTopicException, name: name, partitions: []))
            remaining -= 1
            return
        }
        let count = topic.partitions.count
        let range = min(first, count)..<min(first + remaining, count)
        if range.upperBound < count {
            response.nextCursor = KafkaPartitionCursor.with {
                $0.topicName = name
                $0.partitionIndex = Int32(clamping: range.upperBound)
            }
        }
        response.topics.append(
            .init(
                name: name, topicId: KafkaUUID(topic.id), isInternal: InternalTopics.contains(name),
                partitions: range.map(partition),
                topicAuthorizedOperations: permissions.topicOperations(name)))
        remaining -= max(range.count, 1)
    }

    private func partition(_ number: Int) -> DescribeTopicPartitionsResponse.Partition {
        .with {
            $0.errorCode = replicas.leader < 0 ? .leaderNotAvailable : .none
            $0.partitionIndex = Int32(clamping: number)
            $0.leaderId = replicas.leader
            $0.leaderEpoch = replicas.leaderEpoch
            $0.replicaNodes = replicas.all
            $0.isrNodes = replicas.inSync
            $0.eligibleLeaderReplicas = []
            $0.lastKnownElr = []
            $0.offlineReplicas = replicas.offline
        }
    }
}

extension DescribeTopicPartitionsRequest {
    func failing(_ code: KafkaErrorCode) -> DescribeTopicPartitionsResponse {
        .with { $0.topics = topics.map { .init(errorCode: code, name: $0.name, partitions: []) } }
    }
}
