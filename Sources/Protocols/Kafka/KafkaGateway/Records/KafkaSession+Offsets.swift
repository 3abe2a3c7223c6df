import HoldfastAccess
import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastKafkaWire
import HoldfastNode

extension KafkaSession {
    /// ListOffsets (key 2). Confirms leadership first: a deposed leader may lack newer records, and report an end
    /// offset that is too low.
    func listOffsets(_ header: KafkaRequestHeader, _ request: ListOffsetsRequest) {
        if request.replicaId == KafkaGateway.debuggingReplica { return lookUp(header, request, reserve(holding: 0)) }
        guard gateway.hub.isActiveLeader else {
            return respond(header, OffsetLookup.failing(request, .notLeaderOrFollower))
        }
        let ticket = reserve(holding: 0)
        replica.readBarrier { [self] isCurrent in
            guard isCurrent, !isClosed else {
                return fill(ticket, header, OffsetLookup.failing(request, .notLeaderOrFollower))
            }
            lookUp(header, request, ticket)
        }
    }

    private func lookUp(_ header: KafkaRequestHeader, _ request: ListOffsetsRequest, _ ticket: ResponseQueue.Ticket) {
        OffsetLookup(for: self, version: header.apiVersion, request: request) { response in
            // A partition takes 27 bytes.
            let bytes = response.topics.reduce(0) { $0 + $1.name.count + 27 * $1.partitions.count }
            self.encode(ticket, header, bytes: bytes) { response }
        }.run()
    }

    /// OffsetForLeaderEpoch (key 23). Confirms leadership first: a deposed leader may report an end offset that is too
    /// low, as if records were lost.
    func offsetForLeaderEpoch(_ header: KafkaRequestHeader, _ request: OffsetForLeaderEpochRequest) {
        let ticket = reserve(holding: 0)
        replica.readBarrier { [self] isCurrent in
            let parts = request.topics.lazy.flatMap { topic in
                topic.partitions.parts(of: 512).lazy.map { (topic.name, $0) }
            }
            fill(ticket, header, from: parts) { [self] name, partitions -> OffsetForLeaderEpochResponse.Topic? in
                let grant = permissions.grant(.describe, .topic, name)
                return .init(
                    name: name,
                    partitions: partitions.map { partition in
                        if let grant, isCurrent { return endOffset(of: partition, grant) }
                        let code: KafkaErrorCode = grant == nil ? .topicAuthorizationFailed : .notLeaderOrFollower
                        return .init(errorCode: code, partition: partition.partition)
                    })
            } response: { parts in
                OffsetForLeaderEpochResponse.with { $0.topics = parts.joiningParts() }
            } failure: {
                request.failing($0.code)
            }
        }
    }

    private func endOffset(
        of partition: OffsetForLeaderEpochRequest.Partition, _ topic: Grant
    ) -> OffsetForLeaderEpochResponse.Partition {
        switch gateway.find(partition.partition, of: topic, leaderEpoch: partition.currentLeaderEpoch) {
        case .failed(let code): return .init(errorCode: code, partition: partition.partition)
        case .found(let state):
            let end = state.endOffset(ofEpoch: partition.leaderEpoch, currentEpoch: gateway.leaderEpoch)
            return .init(
                partition: partition.partition, leaderEpoch: end?.epoch ?? -1, endOffset: end?.offset ?? -1)
        }
    }
}

extension OffsetForLeaderEpochRequest {
    func failing(_ code: KafkaErrorCode) -> OffsetForLeaderEpochResponse {
        .with { $0.topics = topics.map { $0.mapPartitions { .init(errorCode: code, partition: $0.partition) } } }
    }
}

enum PartitionLookup {
    case found(PartitionState)
    case failed(KafkaErrorCode)
}

extension KafkaGateway {
    /// Replica id with which a tool asks a node about its own copy, whether that node leads or not.
    static let debuggingReplica: Int32 = -2

    /// Finds a partition. Fails if the client's leader epoch is not the current one, or if this node does not lead and
    /// the request is not for its `ownCopy`.
    func find(_ partition: Int32, of topic: Grant, leaderEpoch: Int32, ownCopy: Bool = false) -> PartitionLookup {
        guard ownCopy || hub.isActiveLeader else { return .failed(.notLeaderOrFollower) }
        guard partition >= 0, let state = topic.partition(UInt32(partition)) else {
            return .failed(.unknownTopicOrPartition)
        }
        let code = check(leaderEpoch: leaderEpoch)
        return code.isError ? .failed(code) : .found(state)
    }
}
