import HoldfastAccess
import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastKafkaWire
import HoldfastNode
import HoldfastOperations

extension KafkaSession {
    /// Handles DeleteRecords (key 21). Confirms leadership first: a deposed leader may have a stale end offset, and
    /// refuse a valid offset.
    func deleteRecords(_ header: KafkaRequestHeader, _ request: DeleteRecordsRequest) {
        guard gateway.hub.isActiveLeader else {
            return respond(header, DeleteRecordsResponse(failing: request, .notLeaderOrFollower))
        }
        let ticket = reserve(holding: 0)
        let timeout = Duration.milliseconds(max(request.timeoutMs, 1))
        let deadline = gateway.hub.now + timeout
        replica.readBarrier { [self] isCurrent in
            guard isCurrent, !isClosed, gateway.hub.isActiveLeader else {
                return fill(ticket, header, DeleteRecordsResponse(failing: request, .notLeaderOrFollower))
            }
            let parts = request.topics.lazy.flatMap { topic in
                topic.partitions.parts(of: 512).lazy.map { KafkaTopic(name: topic.name, partitions: $0) }
            }
            var deletion = RecordDeletion()
            scans.run(for: link, parts) { [self] part in
                scans.charge(part.partitions.count * Steps.item)
                deletion.add(part, permissions)
            } then: { [self] isComplete in
                guard isComplete else { return }
                gateway.hub.proposer.submitInParts(
                    deletion.commands, for: permissions, deadline: deadline, willPropose: audit
                ) { [self] outcomes in
                    let response = deletion.response(outcomes)
                    // A partition takes 15 bytes.
                    let bytes = response.topics.reduce(0) { $0 + $1.name.count + 15 * $1.partitions.count }
                    encode(ticket, header, bytes: bytes) { response }
                }
            }
        }
    }
}

/// One DeleteRecords request. Each partition either has its result at once, or needs a command in the log.
private struct RecordDeletion {
    private enum Step {
        case ready(DeleteRecordsResponse.Partition)
        /// The result for this partition depends on the outcome of `commands[command]`.
        case proposed(Int32, command: Int)
    }

    private var topics: [(name: ByteString, steps: [Step])] = []
    private(set) var commands: [Command] = []

    /// Adds a topic of the request, or a part of one.
    mutating func add(_ topic: DeleteRecordsRequest.Topic, _ permissions: Permissions) {
        let refusal =
            permissions.refusal(.delete, .topic, topic.name)
            ?? (InternalTopics.contains(topic.name) ? .invalidTopicException : nil)
        let found = refusal == nil ? permissions.view.topic(named: topic.name) : nil
        var steps: [Step] = []
        for requested in topic.partitions {
            steps.append(
                refusal.map { .ready(.init(failing: requested.partitionIndex, $0)) } ?? step(requested, of: found))
        }
        if topics.last?.name == topic.name {
            topics[topics.count - 1].steps += steps
        } else {
            topics.append((topic.name, steps))
        }
    }

    private mutating func step(_ requested: DeleteRecordsRequest.Partition, of topic: Topic?) -> Step {
        let index = requested.partitionIndex
        guard let topic, index >= 0, Int(index) < topic.partitions.count else {
            return .ready(.init(failing: index, .unknownTopicOrPartition))
        }
        if let checkpoint = requested.checkpoint {
            guard TopicID(checkpoint.topicId) == topic.id, topic.settings.isImporting else {
                return .ready(.init(failing: index, .unknownTopicId))
            }
            if checkpoint.offset >= 0 { return step(storing: checkpoint, in: index, of: topic) }
        }
        // As in Kafka, records of a topic that is only compacted cannot be deleted. A topic that is being imported is
        // exempt, so that its log start can follow the source cluster's.
        if topic.settings.compacts, !topic.settings.deletesOldRecords, !topic.settings.isImporting {
            return .ready(.init(failing: index, .policyViolation))
        }
        let state = topic.partitions[Int(index)]
        // -1 stands for the end of the committed records. Records that are not committed yet stay.
        let target = requested.offset == -1 ? state.endOffset : requested.offset
        if target < 0 || target > state.endOffset { return .ready(.init(failing: index, .offsetOutOfRange)) }
        // Nothing to delete. Respond without a command, so that repeated requests do not fill the log.
        if target <= state.logStartOffset {
            return .ready(.init(partitionIndex: index, lowWatermark: state.logStartOffset))
        }
        commands.append(.records(.delete(PartitionKey(topic: topic.number, partition: UInt32(index)), before: target)))
        return .proposed(index, command: commands.count - 1)
    }

    /// Lets up to 512 checkpoints share a command.
    private mutating func step(storing given: DeleteRecordsRequest.Checkpoint, in index: Int32, of topic: Topic) -> Step
    {
        let key = PartitionKey(topic: topic.number, partition: UInt32(index))
        var checkpoints = [
            ImportCheckpoint(key: key, verifiedEnd: given.offset, sourceEpoch: given.leaderEpoch)
        ]
        if case .records(.checkpointImport(let earlier))? = commands.last, earlier.count < 512 {
            commands.removeLast()
            checkpoints = earlier + checkpoints
        }
        commands.append(.records(.checkpointImport(checkpoints)))
        return .proposed(index, command: commands.count - 1)
    }

    func response(_ outcomes: [CommandBatch.Outcome]) -> DeleteRecordsResponse {
        DeleteRecordsResponse.with {
            $0.topics = topics.map { name, steps in
                .init(
                    name: name,
                    partitions: steps.map { step in
                        switch step {
                        case .ready(let result): result
                        case .proposed(let index, let command): Self.result(index, outcomes[command])
                        }
                    })
            }
        }
    }

    private static func result(_ index: Int32, _ outcome: CommandBatch.Outcome) -> DeleteRecordsResponse.Partition {
        switch outcome {
        case .applied(.recordsDeleted(let logStart)): .init(partitionIndex: index, lowWatermark: logStart)
        case .applied(.done): .init(partitionIndex: index, lowWatermark: -1)
        case .applied(.refused(let error)): .init(failing: index, KafkaErrorCode(error))
        case .applied(let other): fatalError("unexpected result of deleteRecords: \(other)")
        case .notLeading: .init(failing: index, .notLeaderOrFollower)
        case .timedOut: .init(failing: index, .requestTimedOut)
        }
    }
}

extension DeleteRecordsResponse {
    init(failing request: DeleteRecordsRequest, _ code: KafkaErrorCode) {
        self.init()
        topics = request.topics.map { $0.mapPartitions { .init(failing: $0.partitionIndex, code) } }
    }
}

extension DeleteRecordsResponse.Partition {
    fileprivate init(failing index: Int32, _ code: KafkaErrorCode) {
        self.init(partitionIndex: index, lowWatermark: -1, errorCode: code)
    }
}
