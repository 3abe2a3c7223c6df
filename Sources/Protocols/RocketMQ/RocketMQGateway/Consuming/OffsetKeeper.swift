import HoldfastAccess
import HoldfastBroker
import HoldfastBytes
import HoldfastLeaderProxy
import HoldfastNode
import HoldfastOperations
import HoldfastPorts
import HoldfastQueues

/// Commits and finds offsets on the leader, for the calls of all nodes.
final class OffsetKeeper {
    private typealias Respond<Value> = (Result<Value, OperationError>) -> Void

    private struct Key: Hashable {
        let group: ByteString
        let partition: PartitionKey
    }

    private let replica: Replica
    private let clock: any Clock
    private let proposer: Proposer
    private let proxy: LeaderProxy
    private let offsetOperations: OffsetOperations
    private let settings: ConsumerSettings
    /// Offsets that are proposed and not applied yet, each with the number of its proposal.
    private var proposed: [Key: (offset: Int64, proposal: UInt64)] = [:]
    private var proposals: UInt64 = 0

    init(
        replica: Replica, clock: any Clock, proposer: Proposer, proxy: LeaderProxy, offsets: OffsetOperations,
        _ settings: ConsumerSettings
    ) {
        self.replica = replica
        self.clock = clock
        self.proposer = proposer
        self.proxy = proxy
        self.offsetOperations = offsets
        self.settings = settings
        proxy.serve(CommitOffsetsCall.self) { [unowned self] call, permissions, _, respond in
            commit(call, permissions, respond)
        }
        proxy.serve(FindOffsetCall.self) { [unowned self] call, permissions, _, respond in
            whenCurrent { [unowned self] error in
                if let error { respond(.failure(error)) } else { find(call, permissions, respond) }
            }
        }
    }

    /// Waits until all offsets that are proposed now are applied, and confirms leadership.
    private func whenCurrent(_ completion: @escaping (OperationError?) -> Void) {
        proposer.confirmLeadership(
            awaitsProposals: !proposed.isEmpty, deadline: clock.now + settings.offsetLifetime, completion)
    }

    // MARK: Committing

    /// Commits the offsets that change something. Idle consumers repeat theirs every 5 s.
    private func commit(_ call: CommitOffsetsCall, _ permissions: Permissions, _ respond: @escaping Respond<[UInt32]>) {
        guard let group = permissions.grant(.read, .group, call.group) else {
            return respond(.failure(.refused(.notAllowed(.group))))
        }
        let stored = group.groupOffsets
        let forbidden = Set(permissions.unreadableTopics(of: call.offsets.lazy.map(\.key)))
        let changes = call.offsets.filter { new in
            if forbidden.contains(new.key.topic) { return false }
            if call.isReset { return true }
            let applied = stored.offset(of: new.key)
            guard let old = proposed[Key(group: call.group, partition: new.key)]?.offset ?? applied?.offset else {
                // The offset of a deleted topic would make the group skip the first messages of the new one.
                return !group.mayHaveStaleOffsets(in: new.key)
                    || new.offset <= permissions.view.partition(new.key)?.logStartOffset ?? 0
            }
            if new.offset == old { return applied?.metadata != CommittedOffset.permanentMetadata }
            return new.offset > old || new.mayDecrease
        }
        let finish = { (error: OperationError?) in respond(error.map { .failure($0) } ?? .success(forbidden.sorted())) }
        if changes.isEmpty { return whenCurrent(finish) }
        store(changes.map { ($0.key, $0.offset) }, group: call.group, isReset: call.isReset, for: permissions, finish)
    }

    private func store(
        _ offsets: [(key: PartitionKey, offset: Int64)], group: ByteString, isReset: Bool = false,
        for permissions: Permissions, _ completion: @escaping (OperationError?) -> Void
    ) {
        proposals += 1
        let proposal = proposals
        for (key, offset) in offsets { proposed[Key(group: group, partition: key)] = (offset, proposal) }
        let metadata = CommittedOffset.permanentMetadata
        let committed = offsets.map { CommittedOffset(key: $0.key, offset: $0.offset, metadata: metadata) }
        let finish = { [unowned self] (result: Result<[PartitionKey], OperationError>) in
            for key in offsets.map({ Key(group: group, partition: $0.key) }) where proposed[key]?.proposal == proposal {
                proposed[key] = nil
            }
            if case .failure(let error) = result { completion(error) } else { completion(nil) }
        }
        if isReset {
            return offsetOperations.commitAsReset(committed, group: group, for: permissions, completion: finish)
        }
        offsetOperations.commit(committed, group: group, for: permissions, completion: finish)
    }

    // MARK: Finding

    private func find(_ call: FindOffsetCall, _ permissions: Permissions, _ respond: @escaping Respond<Int64?>) {
        if let error = permissions.refusal(ofQueryAbout: .topic, call.topic) { return respond(.failure(error)) }
        if !call.group.isEmpty, let error = permissions.refusal(ofQueryAbout: .group, call.group) {
            return respond(.failure(error))
        }
        guard let topic = permissions.view.topic(named: call.topic), call.partition < topic.partitions.count else {
            return respond(.failure(.unknownTopic))
        }
        let key = PartitionKey(topic: topic.number, partition: call.partition)
        let partition = topic.partitions[Int(call.partition)]
        switch call.kind {
        case .logStart: respond(.success(partition.logStartOffset))
        case .stableEnd: respond(.success(partition.lastStableOffset))
        case .end: respond(.success(partition.endOffset))
        case .firstPull where permissions.grant(.read, .group, call.group)?.mayHaveStaleOffsets(in: key) == true:
            begin(call.group, at: [(key, partition.logStartOffset)], finding: key, permissions, respond)
        case .committed, .firstPull:
            respond(.success(permissions.view.record(ofGroup: call.group)?.position(in: key)?.offset))
        case .start, .startOrEnd: findStart(call, key, in: topic, permissions, respond)
        }
    }

    /// Finds the offset at which a consumer begins.
    private func findStart(
        _ call: FindOffsetCall, _ key: PartitionKey, in topic: Topic, _ permissions: Permissions,
        _ respond: @escaping Respond<Int64?>
    ) {
        guard let group = permissions.view.record(ofGroup: call.group) else { return respond(.success(nil)) }
        let wish = SubscriptionStart.earliestIfYoung(bytes: settings.youngPartitionBytes).adjusted(for: topic)
        let now = replica.clusterClock.agreedMilliseconds
        let start = { (key: PartitionKey) -> Int64? in
            switch group.start(in: key, wish: wish, now: now) {
            case .offset(let offset): offset
            // A search by time could outlast the query. From the log start, the group misses nothing.
            case .timestamp: topic.partitions[Int(key.partition)].logStartOffset
            case .end: nil
            }
        }
        guard call.kind == .startOrEnd, group.kind(inTopic: key.topic) == nil,
            permissions.allow(.read, .group, call.group),
            permissions.allow(.read, .topic, topic.name),
            case let keys = topic.partitions.indices.map({ PartitionKey(topic: key.topic, partition: UInt32($0)) }),
            case let starts = keys.map(start), starts.contains(nil)
        else { return respond(.success(start(key))) }
        // The group begins in all partitions at once. Otherwise its first commit would send it to the log start of the
        // other partitions, and a consumer that dies before its first commit would skip what has arrived since.
        let offsets = zip(starts, topic.partitions).map { $0 ?? $1.lastStableOffset }
        begin(call.group, at: zip(keys, offsets).map { ($0, $1) }, finding: key, permissions, respond)
    }

    /// Commits the first offsets of a group, and responds with its position in the partition `key`.
    private func begin(
        _ group: ByteString, at starts: [(key: PartitionKey, offset: Int64)], finding key: PartitionKey,
        _ permissions: Permissions, _ respond: @escaping Respond<Int64?>
    ) {
        let isNew = { [self] (key: PartitionKey) in proposed[Key(group: group, partition: key)] == nil }
        let finish = { (error: OperationError?) in
            if let error = error ?? permissions.refusal(ofQueryAbout: .group, group) { return respond(.failure(error)) }
            respond(.success(permissions.view.record(ofGroup: group)?.position(in: key)?.offset))
        }
        guard isNew(key) else { return whenCurrent(finish) }
        store(starts.filter { isNew($0.key) }, group: group, for: permissions, finish)
    }
}
