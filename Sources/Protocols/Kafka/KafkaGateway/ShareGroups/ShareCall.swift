import HoldfastAccess
import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastKafkaWire
import HoldfastNode
import HoldfastOperations
import HoldfastQueues

/// One ShareFetch or ShareAcknowledge, from its arrival until its response.
final class ShareCall {
    private typealias Acknowledgement = (offsets: Range<Int64>, type: AckType)
    /// Position of a partition in `response`.
    private typealias Place = (topic: Int, partition: Int)

    private static let notLeader = ApiError(.notLeaderOrFollower, "this node is not the leader")
    private static let notHeld = ApiError(.invalidRecordState, "the member does not hold all these records")
    private static let noRenewal = ApiError(.invalidRecordState, "the group has share.renew.acknowledge.enable=false")

    private let connection: KafkaSession
    private let gateway: KafkaGateway
    private let header: KafkaRequestHeader
    private let ticket: ResponseQueue.Ticket
    private let frameBytes: Int
    private var response = ShareFetchResponse()
    private var topicSlots: [KafkaUUID: Int] = [:]
    private var partitionSlots: [[Int32: Int]] = []
    private var partitionCount = 0
    private var recordBytes = 0
    /// Number of steps that the response waits for: `run`, the commit of the acknowledgements, and the take.
    private var openSteps = 1

    init(_ connection: KafkaSession, _ header: KafkaRequestHeader, frame: ByteSlice) {
        self.connection = connection
        gateway = connection.gateway
        self.header = header
        ticket = connection.reserve(holding: 0)
        frameBytes = frame.count
    }

    /// ShareAcknowledge (key 79), which is a ShareFetch that neither changes the session's partitions nor takes.
    func run(_ request: ShareAcknowledgeRequest) {
        run(
            ShareFetchRequest(
                groupId: request.groupId, memberId: request.memberId, shareSessionEpoch: request.shareSessionEpoch,
                isRenewAck: request.isRenewAck, topics: request.topics))
    }

    /// ShareFetch (key 78).
    func run(_ request: ShareFetchRequest) {
        do {
            let key = ShareSession.Key(group: request.groupId ?? "", member: request.memberId ?? "")
            let group = try connection.check(.read, shareGroup: key.group, member: key.member)
            let session = try session(of: request, key, group)
            response.acquisitionLockTimeoutMs = Int32(clamping: shares.lockMilliseconds(of: group))
            acknowledge(request, in: session, group)
            if request.shareSessionEpoch == -1 {
                gateway.shareSessions.close(session)
            } else if request.maxRecords > 0, !request.isRenewAck {
                take(request, in: session, group)
            }
        } catch {
            response.errorCode = error.code
            response.errorMessage = error.message
        }
        connection.responses.hold(ticket, bytes: frameBytes + 1_024 + 256 * partitionCount)
        endStep()
    }

    private var shares: ShareOperations { gateway.hub.shares }

    private func session(
        of request: ShareFetchRequest, _ key: ShareSession.Key, _ group: Grant
    ) throws(ApiError) -> ShareSession {
        let topics = ShareMember.maximumTopics
        let partitions = ShareSessions.maximumPartitionsOfSession
        guard max(request.topics.count, request.forgottenTopics.count) <= topics,
            request.topics.reduce(0, { $0 + $1.partitions.count }) <= partitions
        else { throw ApiError(.invalidRequest, "a request may have \(partitions) partitions in \(topics) topics") }
        let sessions = gateway.shareSessions
        let epoch = request.shareSessionEpoch
        guard header.apiKey == .shareFetch, epoch != -1 else { return try sessions.resume(key, epoch: epoch) }
        if epoch == 0 {
            try connection.checkNoConsumerGroup(key.group)
            guard request.topics.allSatisfy({ $0.partitions.allSatisfy(\.batches.isEmpty) }) else {
                throw ApiError(.invalidRequest, "the first request of a share session must not acknowledge records")
            }
        }
        let session =
            epoch == 0 ? sessions.open(key, with: group, for: connection) : try sessions.resume(key, epoch: epoch)
        try sessions.update(session, request, by: connection.link.client.principal)
        return session
    }

    /// Finds a topic that this node can serve to the client now.
    private func find(_ id: KafkaUUID) throws(ApiError) -> (number: UInt32, grant: Grant) {
        guard shares.areServed else { throw Self.notLeader }
        guard let number = connection.view.topicNumber(id: TopicID(id)) else {
            throw ApiError(.unknownTopicId, "no topic has this id")
        }
        return (number, try connection.shareable(connection.permissions.grant(.read, onTopic: number)))
    }

    private func refusal(_ error: OperationError, _ group: Grant) -> ApiError {
        switch error {
        case .notLeader: Self.notLeader
        case .refused(.notAllowed(.group)): connection.permissions.denial(.read, .group, group.name)
        case .refused(.notAllowed(.topic)): connection.permissions.denialOnTopic(.read)
        default: ApiError(error)
        }
    }

    // MARK: Acknowledgements

    private func acknowledge(_ request: ShareFetchRequest, in session: ShareSession, _ group: Grant) {
        var applied: [(place: Place, subscription: UInt64)] = []
        var seen: Set<PartitionKey> = []
        let off = ConfigEntry(name: ConfigCatalog.shareRenewal.name, value: "false")
        let forbidsRenewal = request.isRenewAck && connection.view.configs(ofGroup: group.name).contains(off)
        for topic in request.topics {
            var known: (number: UInt32, grant: Grant)?
            for partition in topic.partitions {
                let place = place(topic.topicId, partition.index)
                if partition.batches.isEmpty { continue }
                do throws(ApiError) {
                    let found = if let known { known } else { try find(topic.topicId) }
                    known = found
                    guard let key = found.grant.key(partition.index) else { throw .unknownPartition }
                    // Each repetition could cost a visit of all the session's locks.
                    guard seen.insert(key).inserted else {
                        throw ApiError(.invalidRequest, "the request acknowledges this partition twice")
                    }
                    let ranges = try Self.ranges(partition.batches, mayRenew: request.isRenewAck)
                    if forbidsRenewal, ranges.contains(where: { $0.type == .renew }) { throw Self.noRenewal }
                    let id: UInt64?
                    do throws(OperationError) {
                        id = try shares.acknowledge(
                            ranges, at: key, token: session.token, group: group, topic: found.grant)
                    } catch {
                        throw refusal(error, group)
                    }
                    guard let id else { throw Self.notHeld }
                    applied.append((place, id))
                } catch {
                    fail(place, error, ofAcknowledgement: true)
                }
            }
        }
        guard !applied.isEmpty else { return }
        openSteps += 1
        shares.whenStored(in: applied.map(\.subscription)) { [self, applied] ignoring in
            for (place, id) in applied where ignoring?.contains(id) ?? true {
                fail(place, ignoring == nil ? Self.notLeader : Self.notHeld, ofAcknowledgement: true)
            }
            endStep()
        }
    }

    /// Checks the batches, and joins neighbouring offsets of the same type.
    private static func ranges(
        _ batches: [ShareAcknowledgementBatch], mayRenew: Bool
    ) throws(ApiError) -> [Acknowledgement] {
        var ranges: [Acknowledgement] = []
        for batch in batches {
            var start = batch.firstOffset
            guard start >= ranges.last?.offsets.upperBound ?? 0, start <= batch.lastOffset, batch.lastOffset < .max,
                batch.types.count == 1 || Int64(batch.types.count) == batch.lastOffset - start + 1
            else {
                throw ApiError(
                    .invalidRequest, "batches must be in ascending order, and have one type, or one for each offset")
            }
            for number in batch.types {
                let type: AckType
                switch ShareAcknowledgeType(rawValue: number) {
                case .gap, .accept: type = .accept
                case .release: type = .release
                case .reject: type = .reject
                case .renew where mayRenew: type = .renew
                default: throw ApiError(.invalidRequest, "this request must not have acknowledge type \(number)")
                }
                let end = (batch.types.count == 1 ? batch.lastOffset : start) + 1
                if let last = ranges.last, last.type == type, last.offsets.upperBound == start {
                    start = ranges.removeLast().offsets.lowerBound
                }
                ranges.append((start..<end, type))
                start = end
            }
        }
        return ranges
    }

    // MARK: Records

    private func take(_ request: ShareFetchRequest, in session: ShareSession, _ group: Grant) {
        var sources: [TakeRequest.Source] = []
        var ids: [UInt32: KafkaUUID] = [:]
        var grants: [UInt32: Grant] = [:]
        for topic in session.topics {
            do {
                let (number, grant) = try find(topic.id)
                let count = grant.partitionCount
                let missing: Set = topic.highest < count ? [] : topic.partitions.filter { $0 >= count }
                fail(missing, of: topic.id, .unknownPartition)
                if missing.count == topic.partitions.count { continue }
                sources.append(.init(topic: number, partitions: topic.partitions))
                ids[number] = topic.id
                grants[number] = grant
            } catch {
                fail(topic.partitions, of: topic.id, error)
            }
        }
        guard !sources.isEmpty else { return }
        var take = TakeRequest(group: session.key.group, sources: sources, token: session.token, invisibleTime: nil)
        take.maximumCount = Int(request.maxRecords)
        take.maximumBytes = Int(request.maxBytes)
        take.waitMilliseconds = request.minBytes > 0 ? Int64(request.maxWaitMs) : 0
        openSteps += 1
        shares.take(take, group: group, topics: grants, demand: demand) { [self, sources, ids] result in
            switch result {
            case .success(let answers):
                for answer in answers {
                    switch answer {
                    case .taken(let taken): add(taken, topic: ids[taken.key.topic] ?? .zero)
                    case .refused(let key, let error):
                        fail([key.partition], of: ids[key.topic] ?? .zero, refusal(.refused(error), group))
                    }
                }
            case .failure(let error):
                let refusal = refusal(error, group)
                for source in sources { fail(source.partitions ?? [], of: ids[source.topic] ?? .zero, refusal) }
            }
            endStep()
        }
    }

    private func demand() -> Demand {
        guard connection.link.isOpen else { return .gone }
        let limit = connection.link.responseBudget < 0 ? 0 : TakeRequest.maximumAnswerBytes
        return connection.link.queuedBytes > limit ? .paused : .ready
    }

    private func add(_ taken: TakenMessages, topic id: KafkaUUID) {
        let (topic, partition) = place(id, Int32(taken.key.partition))
        var records = taken.batches.first ?? .empty
        if taken.batches.count > 1 {
            var writer = ByteWriter(capacity: taken.batches.reduce(0) { $0 + $1.count })
            for batch in taken.batches { writer.bytes(batch) }
            records = writer.finish()
        }
        response.topics[topic].partitions[partition].records = records
        response.topics[topic].partitions[partition].acquiredRecords = taken.deliveries.ranges.map { range in
            ShareAcquiredRecords.with {
                $0.firstOffset = range.offsets.lowerBound
                $0.lastOffset = range.offsets.upperBound - 1
                $0.deliveryCount = Int16(clamping: range.count)
            }
        }
        recordBytes += records.count
        gateway.metrics.fetchedBytes += UInt64(records.count)
        gateway.traffic.countOut(Int64(taken.deliveries.messageCount), bytes: records.count, topic: taken.key.topic)
    }

    // MARK: Response

    /// Finds a partition in the response, or adds it.
    private func place(_ id: KafkaUUID, _ index: Int32) -> Place {
        let topic = topicSlots[id] ?? response.topics.count
        if topic == response.topics.count {
            topicSlots[id] = topic
            partitionSlots.append([:])
            response.topics.append(ShareTopic(topicId: id, partitions: []))
        }
        if let partition = partitionSlots[topic][index] { return (topic, partition) }
        let partition = response.topics[topic].partitions.count
        partitionSlots[topic][index] = partition
        partitionCount += 1
        response.topics[topic].partitions.append(ShareFetchPartition.with { $0.index = index })
        return (topic, partition)
    }

    private func fail(_ partitions: Set<UInt32>, of id: KafkaUUID, _ error: ApiError) {
        for number in partitions.sorted() { fail(place(id, Int32(bitPattern: number)), error) }
    }

    private func fail(_ place: Place, _ error: ApiError, ofAcknowledgement: Bool = false) {
        var partition = response.topics[place.topic].partitions[place.partition]
        defer { response.topics[place.topic].partitions[place.partition] = partition }
        if ofAcknowledgement {
            partition.acknowledgeErrorCode = error.code
            partition.acknowledgeErrorMessage = error.message
            gateway.metrics.refusedShareAcknowledgements += 1
        } else {
            partition.errorCode = Self.fetchCode(for: error.code)
            partition.errorMessage = error.message
        }
        guard error.code == .notLeaderOrFollower, !gateway.replica.isLeader, let leader = gateway.currentLeader else {
            return
        }
        partition.currentLeader = leader
        if response.nodeEndpoints.contains(where: { $0.nodeId == leader.leaderId }) { return }
        for node in gateway.brokers(by: connection.link.client.listener) where node.id == leader.leaderId {
            response.nodeEndpoints.append(.init(nodeId: node.id, host: node.host, port: node.port, rack: node.rack))
        }
    }

    /// Code for a partition that cannot be fetched. Java's consumer fails with a bare number at all other codes.
    private static func fetchCode(for code: KafkaErrorCode) -> KafkaErrorCode {
        switch code {
        case .notLeaderOrFollower, .unknownTopicOrPartition, .unknownTopicId, .topicAuthorizationFailed: code
        // The consumer logs this code and goes on. A heartbeat tells it why a subscription is refused.
        case _ where !code.isRetriable: .unknownServerError
        default: .kafkaStorageError
        }
    }

    private func endStep() {
        openSteps -= 1
        guard openSteps == 0, !connection.isClosed else { return }
        if header.apiKey == .shareFetch {
            response.throttleTimeMs = connection.link.chargeFetch(recordBytes)
            return connection.fill(ticket, header, response)
        }
        let topics = response.topics.map { topic in
            ShareTopic(
                topicId: topic.topicId,
                partitions: topic.partitions.map { partition in
                    ShareAcknowledgePartition.with {
                        $0.index = partition.index
                        $0.errorCode = partition.acknowledgeErrorCode
                        $0.errorMessage = partition.acknowledgeErrorMessage
                        $0.currentLeader = partition.currentLeader
                    }
                })
        }
        connection.fill(
            ticket, header,
            ShareAcknowledgeResponse.with {
                $0.errorCode = response.errorCode
                $0.errorMessage = response.errorMessage
                $0.acquisitionLockTimeoutMs = response.acquisitionLockTimeoutMs
                $0.topics = topics
                $0.nodeEndpoints = response.nodeEndpoints
            })
    }
}
