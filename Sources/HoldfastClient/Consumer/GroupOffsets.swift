import HoldfastBytes
import HoldfastKafkaWire

/// Reads and commits the offsets of a member's claims. One commit is in flight at a time, so commits keep their order.
final class GroupOffsets {
    private typealias Waiter = (offsets: [(claim: PartitionClaim, offset: Int64)], completion: Completion<Void>)

    private let member: GroupMember
    private var pending: [Waiter] = [], sent: [Waiter] = []
    private var commitLoop: RetryLoop?, readLoop: RetryLoop?
    /// Lookups of topic ids for transactions.
    private var checks: [(loop: RetryLoop, completion: Completion<Void>)] = []

    init(_ member: GroupMember) { self.member = member }

    private var kafka: KafkaClient { member.kafka }
    var lastError: HoldfastError? { commitLoop?.lastError }

    func close(_ error: HoldfastError) {
        for loop in [commitLoop, readLoop] { loop?.cancel() }
        for check in exchange(&checks, with: []) where check.loop.isActive {
            check.loop.cancel()
            check.completion(.failure(error))
        }
        for waiter in exchange(&sent, with: []) + exchange(&pending, with: []) {
            waiter.completion(.failure(error.with(mayBeStored: true)))
        }
    }

    func loss(of claim: PartitionClaim) -> HoldfastError {
        HoldfastError(.fenced, "this loop has lost its place in \(claim.name); \(member.subject) will read it again")
    }

    /// Gives each claim its `start`, and replaces the last such call. Waits for open transactions (KIP-447).
    func read(_ claims: [PartitionClaim], onProgress: @escaping () -> Void, _ completion: @escaping Completion<Void>) {
        readLoop?.cancel()
        guard !claims.isEmpty else { return }
        let wanted = claims.byTopic.map {
            OffsetFetchRequest.Topic(
                name: ByteString($0[0].key.topic), topicId: $0[0].topicID, partitions: $0.map(\.key.partition))
        }
        let request = OffsetFetchRequest(
            groups: [.init(groupId: ByteString(member.group), topics: wanted)], requireStable: true)
        let subject = member.subject
        readLoop = kafka.call(
            "reading the offsets of \(subject)", .group(member.group), request,
            read: {
                (response: OffsetFetchResponse, _) in
                let group = try response.groups.first.required(subject)
                try group.errorCode.check(subject)
                var problem = KafkaErrorCode.none
                for claim in claims where claim.isOwned && claim.start == nil {
                    let topic = group.topics.first { claim.isOf($0.topicId, $0.name) }
                    let found = try (topic?.partitions.first { $0.partitionIndex == claim.key.partition }).required(
                        subject)
                    if found.errorCode.isError {
                        problem = found.errorCode
                    } else {
                        claim.committed = found.committedOffset
                        claim.start = found.committedOffset < 0 ? claim.fallback : .offset(found.committedOffset)
                    }
                }
                onProgress()
                try problem.check(subject)
            }, completion: completion)
    }

    // MARK: Commits

    /// Commits after all earlier commits. An offset never moves back.
    func commit(_ offsets: [(claim: PartitionClaim, offset: Int64)], _ completion: @escaping Completion<Void>) {
        pending.append((offsets, completion))
        sendNext()
    }

    private func sendNext() {
        guard sent.isEmpty, !pending.isEmpty else { return }
        swap(&sent, &pending)
        var claims = [PartitionClaim]()
        var seen = Set<ObjectIdentifier>()
        for (claim, offset) in sent.flatMap(\.offsets) {
            claim.wanted = max(claim.wanted, offset)
            if seen.insert(ObjectIdentifier(claim)).inserted { claims.append(claim) }
        }
        let due = { claims.filter { $0.isOwned && !$0.isDeleted && $0.wanted > $0.committed } }
        let loop = RetryLoop(kafka.engine, "committing offsets of \(member.subject)") { [self] loop, done in
            if due().isEmpty { return done(.success(())) }
            kafka.connect(to: .group(member.group), failures: loop.failures) { [self] result in
                result.then(done) { connection in
                    let send = { if loop.isActive { self.send(due(), on: connection, done) } }
                    let version = connection.versions[ApiKey.offsetCommit.rawValue]?.upperBound ?? 0
                    if version >= OffsetCommitRequest.Topic.firstWithID { return send() }
                    connection.send(Self.lookup(of: claims), MetadataResponse.self) { result in
                        result.then(done) { response in
                            Self.findDeleted(claims, in: response)
                            send()
                        }
                    }
                }
            }
        } completion: { [self] (result: Result<Void, HoldfastError>) in
            for waiter in exchange(&sent, with: []) {
                let failed = waiter.offsets.first { $0.claim.committed < $0.offset }?.claim
                let error = failed.map { result.error ?? ($0.isDeleted ? $0.deletion : loss(of: $0)) }
                waiter.completion(error.map { .failure($0.with(mayBeStored: true)) } ?? .success(()))
            }
            sendNext()
        }
        if loop.isActive { commitLoop = loop }
    }

    private func send(_ claims: [PartitionClaim], on connection: BrokerConnection, _ done: @escaping Completion<Void>) {
        if claims.isEmpty { return done(.success(())) }
        let offsets = claims.map(\.wanted)
        let request = OffsetCommitRequest(
            groupId: ByteString(member.group), generationIdOrMemberEpoch: member.epoch, memberId: ByteString(member.id),
            topics: claims.byTopic.map { claims in
                .init(
                    name: ByteString(claims[0].key.topic), topicId: claims[0].topicID,
                    partitions: claims.map {
                        .init(partitionIndex: $0.key.partition, committedOffset: $0.wanted)
                    })
            })
        connection.send(request, OffsetCommitResponse.self) { [member] result in
            result.then(done) { response in
                var problem: HoldfastError?
                for (claim, offset) in zip(claims, offsets) {
                    let topic = response.topics.first { claim.isOf($0.topicId, $0.name) }
                    let found = topic?.partitions.first { $0.partitionIndex == claim.key.partition }
                    switch try found.required(claim.name).errorCode {
                    case .none: claim.committed = max(claim.committed, offset)
                    case .unknownTopicId, .unknownTopicOrPartition: claim.isDeleted = true
                    case let code: problem = HoldfastError(kafka: code, member.subject)
                    }
                }
                // A heartbeat brings the new epoch, or ends the claims.
                if let error = problem, error.endsMembership || error.isStaleEpoch {
                    problem?.isRetriable = true
                    member.beat()
                }
                done(problem.map { .failure($0) } ?? .success(()))
            }
        }
    }

    private static func lookup(of claims: [PartitionClaim]) -> MetadataRequest {
        MetadataRequest(
            topics: claims.byTopic.map { .init(name: ByteString($0[0].key.topic)) }, allowAutoTopicCreation: false)
    }

    /// A commit that names its topic would also count for a new topic of that name.
    private static func findDeleted(_ claims: [PartitionClaim], in response: MetadataResponse) {
        for claim in claims {
            guard let topic = response.topics.first(where: { $0.name == ByteString(claim.key.topic) }) else { continue }
            claim.isDeleted =
                topic.errorCode.isError ? topic.errorCode == .unknownTopicOrPartition : topic.topicId != claim.topicID
        }
    }

    // MARK: Transactions

    /// Adds the offset of a batch to the open transaction. The caller fails the transaction after an error.
    func add(_ batch: ConsumedBatch, to transaction: TransactionMachine, _ completion: @escaping Completion<Void>) {
        let claim = batch.claim
        let reached = max(batch.claim.committed, batch.claim.staged)
        guard claim.isOwned else { return completion(.failure(loss(of: claim))) }
        guard batch[0].offset >= reached, claim.transaction ?? transaction === transaction else {
            let problem = "the batch of \(claim.name) is already committed, or follows one in another open transaction"
            return completion(.failure(HoldfastError(.invalidArgument, problem)))
        }
        guard batch.previous <= reached else {
            let problem = "an earlier batch of \(claim.name) is not committed; the loop will get it again"
            return completion(.failure(HoldfastError(.refused, problem)))
        }
        claim.staged = batch.nextOffset
        claim.transaction = transaction
        claim.unconfirmedOffsets += 1
        transaction.addOffsets([claim.key: batch.nextOffset], of: member.group) { [member] in
            (member.id, member.epoch)
        } _: { [self] result in
            claim.unconfirmedOffsets -= 1
            if result.error?.endsMembership == true { member.beat() }
            if result.error != nil { return completion(result) }
            // If the coordinator still knows the topic's id, then the offset has not gone to a new topic.
            let loop = kafka.call(
                "looking up \(claim.name)", .group(member.group), Self.lookup(of: [claim]),
                read: {
                    (response: MetadataResponse, _) in
                    Self.findDeleted([claim], in: response)
                    if claim.isDeleted { throw claim.deletion }
                    try response.topics.first.required(claim.name).errorCode.check(claim.name)
                }, completion: completion)
            checks = checks.filter(\.loop.isActive) + [(loop, completion)]
        }
    }
}

extension HoldfastError {
    var isStaleEpoch: Bool { kafkaCode == .staleMemberEpoch || kafkaCode == .illegalGeneration }
}
