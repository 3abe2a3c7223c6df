import HoldfastAccess
import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastKafkaWire
import HoldfastOperations

extension KafkaSession {
    /// TxnOffsetCommit (key 28): stores offsets that take effect when the transaction commits.
    func txnOffsetCommit(_ header: KafkaRequestHeader, _ request: TxnOffsetCommitRequest) {
        let grants = permissions.grants(.read, onTopics: request.topics.map(\.name))
        let (offsets, refused) = split(request, grants)
        if let refusal = refusal(of: request, offsets.map(\.key)) {
            return respond(header, request.response { _, _ in refusal })
        }
        guard !offsets.isEmpty else {
            return respond(header, request.response { refused[TopicPartition(topic: $0, partition: $1)] ?? .none })
        }
        let ticket = reserve(holding: 0)
        let name = request.transactionalId
        let group = request.groupId
        let producer = ProducerIdentity(id: request.producerId, epoch: request.producerEpoch)
        if view.transaction(named: name)?.producer == producer { reportGaps(before: offsets, of: group, by: .producer) }
        let joins = header.apiVersion >= TxnOffsetCommitRequest.firstJoining
        var commands = [TransactionCommand.addOffsets(name: name, producer: producer, group: group, offsets: offsets)]
        if joins { commands.insert(.add(name: name, producer: producer, partitions: [], group: group), at: 0) }
        submit(commands, of: name) { [weak self] outcomes in
            guard let self else { return }
            var code = outcomes.map(\.coordinatorCode).first { $0.isError } ?? .none
            if code == .messageTooLarge { code = .invalidCommitOffsetSize }
            code = self.code(code, for: .commitOffsets, header, of: name, producer, usesVersion2: joins)
            var unknown: Set<PartitionKey> = []
            if case .applied(.offsetsCommitted(let keys)) = outcomes.last { unknown = Set(keys) }
            fill(
                ticket, header,
                request.response { topic, partition in
                    if let refusal = refused[TopicPartition(topic: topic, partition: partition)] { return refusal }
                    let key = grants[topic]?.key(partition)
                    return key.map(unknown.contains) ?? true ? .unknownTopicOrPartition : code
                })
        }
    }

    /// Error for a TxnOffsetCommit request; nil if it is accepted. As in Kafka, group membership is checked only if the
    /// request names a member, which is possible from version 3 on (KIP-447).
    private func refusal(of request: TxnOffsetCommitRequest, _ keys: [PartitionKey]) -> KafkaErrorCode? {
        let refusal =
            permissions.refusal(.write, .transactionalID, request.transactionalId)
            ?? permissions.refusal(.read, .group, request.groupId) ?? gateway.coordinator.refusal
            ?? refusal(ofTransactionalProducer: request.producerId)
        if let refusal { return refusal }
        if request.groupId.isEmpty { return .invalidGroupId }
        if request.transactionalId.isEmpty { return .invalidRequest }
        if request.generationId < 0 && request.memberId.isEmpty && request.groupInstanceId == nil { return nil }
        guard let group = gateway.coordinator.findAny(request.groupId) else { return .illegalGeneration }
        let commit = OffsetCommitRequest(
            groupId: request.groupId, generationIdOrMemberEpoch: request.generationId, memberId: request.memberId,
            groupInstanceId: request.groupInstanceId, topics: [])
        let newest = SupportedApis[.offsetCommit].maximum
        let code = group.checkCommit(commit, of: keys, version: newest, now: gateway.hub.now)
        // These two codes would be fatal to the producer. After ILLEGAL_GENERATION, it can abort and continue.
        if code == .staleMemberEpoch || code == .rebalanceInProgress { return .illegalGeneration }
        return code.isError ? code : nil
    }
}

private struct TopicPartition: Hashable {
    let topic: ByteString
    let partition: Int32
}

extension KafkaSession {
    private func split(
        _ request: TxnOffsetCommitRequest, _ grants: [ByteString: Grant]
    ) -> (offsets: [CommittedOffset], refused: [TopicPartition: KafkaErrorCode]) {
        var offsets: [CommittedOffset] = []
        var refused: [TopicPartition: KafkaErrorCode] = [:]
        for topic in request.topics {
            let grant = grants[topic.name]
            for partition in topic.partitions {
                let metadata = partition.committedMetadata ?? ""
                let named = TopicPartition(topic: topic.name, partition: partition.partitionIndex)
                if grant == nil {
                    refused[named] = .topicAuthorizationFailed
                } else if metadata.count > gateway.settings.groups.maximumMetadataBytes {
                    refused[named] = .offsetMetadataTooLarge
                } else if let key = grant?.key(partition.partitionIndex) {
                    offsets.append(
                        CommittedOffset(
                            key: key, offset: partition.committedOffset, leaderEpoch: partition.committedLeaderEpoch,
                            metadata: metadata))
                } else {
                    refused[named] = .unknownTopicOrPartition
                }
            }
        }
        return (offsets, refused)
    }
}

extension TxnOffsetCommitRequest {
    fileprivate func response(_ code: (ByteString, Int32) -> KafkaErrorCode) -> TxnOffsetCommitResponse {
        TxnOffsetCommitResponse.with {
            $0.topics = topics.map { topic in
                topic.mapPartitions {
                    .init(partitionIndex: $0.partitionIndex, errorCode: code(topic.name, $0.partitionIndex))
                }
            }
        }
    }
}
