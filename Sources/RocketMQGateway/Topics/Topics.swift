import HoldfastAccess
import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastNode
import HoldfastRocketMQWire

/// Finds and creates the topics of RocketMQ clients, on any node. The caller checks the client's rights.
final class Topics {
    /// A topic that this node knows.
    struct Found {
        let number: UInt32
        let partitionCount: Int

        /// Key of a partition; nil if the topic has no such partition.
        func key(_ partition: Int32) -> PartitionKey? {
            (0..<partitionCount).contains(Int(partition))
                ? PartitionKey(topic: number, partition: UInt32(partition)) : nil
        }
    }

    unowned let hub: GatewayHub

    init(_ hub: GatewayHub) {
        self.hub = hub
        hub.proxy.serve(AppliedIndexCall.self) { [unowned hub] _, _, respond in
            hub.replica.readBarrier { respond($0 ? .success(hub.replica.appliedIndex) : .failure(.notLeader)) }
        }
    }

    /// Looks in this node's state, which may be behind. A queue never counts as the topic of a group, because its
    /// consumers and its limits could remove the group's messages.
    func find(_ topic: RocketMQTopic) -> Found? {
        guard let number = hub.broker.topicNumber(named: topic.storedName),
            let count = hub.broker.partitionCount(ofTopic: number),
            topic.group == nil || hub.broker.isQueue(topic: number) == false
        else { return nil }
        return Found(number: number, partitionCount: count)
    }

    /// Settings of a new topic. The cluster's defaults must not compact a group's topics or expire its dead letters.
    static func configs(of topic: RocketMQTopic) -> [ConfigChange] {
        // A group's topics take copies of any record, also of a large one from a Kafka client.
        let bytes = topic.group == nil ? 5 << 20 : 32 << 20
        var values: [(ByteString, ByteString)] = [
            ("message.timestamp.type", "LogAppendTime"), ("max.message.bytes", "\(bytes)"),
        ]
        if topic.group != nil { values += [("cleanup.policy", "delete"), ("retention.bytes", "-1")] }
        if topic.holdsDeadLetters { values.append(("retention.ms", "-1")) }
        return values.map { ConfigChange(name: $0, value: $1) }
    }

    /// Creates a topic unless it exists. The topic of a group gets one partition. `completion` runs when this node
    /// knows the topic.
    func create(
        _ topic: RocketMQTopic, partitions: Int = 1, by rights: Rights, deadline: Instant,
        completion: @escaping (Result<Found, RocketMQError>) -> Void
    ) {
        hub.proxy.createTopic(
            topic.storedName, partitions: topic.group == nil ? partitions : 1, configs: Self.configs(of: topic),
            by: rights.client.principal, deadline: deadline
        ) { [unowned self] error in
            if let found = find(topic) { return completion(.success(found)) }
            let taken = RocketMQError(.topicNotExist, "topic \(topic.name) was deleted, or a queue has its name")
            completion(.failure(error.map { RocketMQError($0) } ?? taken))
        }
    }

    /// Waits until this node has applied all that the leader has applied now. `completion` gets nil on success.
    func catchUp(deadline: Instant, completion: @escaping (RocketMQError?) -> Void) {
        hub.proxy.call(AppliedIndexCall(), deadline: deadline) { [unowned hub] result in
            switch result {
            case .success(let index):
                hub.acknowledgements.whenApplied(index, deadline: deadline) {
                    completion($0 ? nil : .unavailable("this node is behind the leader"))
                }
            case .failure(let error): completion(RocketMQError(error))
            }
        }
    }
}

/// Call for the index of the leader's last applied entry, after a read barrier.
private struct AppliedIndexCall: LeaderCall {
    typealias Response = UInt64
    static let id: CallID = 100

    init() {}
    init(from reader: inout ByteReader) {}
    func encode(into writer: inout ByteWriter) {}
}
