import HoldfastAccess
import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastNode

/// Commits and finds offsets on the leader, for the calls of all nodes.
final class OffsetKeeper {
    private typealias Respond<Value> = (Result<Value, OperationError>) -> Void

    private struct Key: Hashable {
        let group: ByteString
        let partition: PartitionKey
    }

    private unowned let hub: GatewayHub
    private let settings: ConsumerSettings
    /// Offsets that are proposed and not applied yet, each with the number of its proposal.
    private var proposed: [Key: (offset: Int64, proposal: UInt64)] = [:]
    private var proposals: UInt64 = 0

    init(_ hub: GatewayHub, _ settings: ConsumerSettings) {
        (self.hub, self.settings) = (hub, settings)
        hub.proxy.serve(CommitOffsetsCall.self) { [unowned self] call, rights, _, respond in
            commit(call, rights, respond)
        }
        hub.proxy.serve(FindOffsetCall.self) { [unowned self] call, rights, _, respond in
            whenCurrent { [unowned self] error in
                if let error { respond(.failure(error)) } else { find(call, rights, respond) }
            }
        }
    }

    /// Waits until all offsets that are proposed now are applied, and confirms leadership.
    private func whenCurrent(_ completion: @escaping (OperationError?) -> Void) {
        hub.confirmLeadership(
            awaitsProposals: !proposed.isEmpty, deadline: hub.now + settings.offsetLifetime, completion)
    }

    // MARK: Committing

    /// Commits the offsets that change something. Idle consumers repeat theirs every 5 s.
    private func commit(_ call: CommitOffsetsCall, _ rights: Rights, _ respond: @escaping Respond<[UInt32]>) {
        guard let stored = rights.grant(.read, .group, call.group)?.groupOffsets else {
            return respond(.failure(.refused(.notAllowed(.group))))
        }
        let forbidden = Set(rights.unreadableTopics(of: call.offsets.lazy.map(\.key)))
        let changes = call.offsets.filter { new in
            if forbidden.contains(new.key.topic) { return false }
            let applied = stored.offset(of: new.key)
            guard let old = proposed[Key(group: call.group, partition: new.key)]?.offset ?? applied?.offset else {
                return true
            }
            if new.offset == old { return applied?.metadata != CommittedOffset.permanentMetadata }
            return new.offset > old || new.mayDecrease
        }
        let finish = { (error: OperationError?) in respond(error.map { .failure($0) } ?? .success(forbidden.sorted())) }
        if changes.isEmpty { return whenCurrent(finish) }
        store(changes.map { ($0.key, $0.offset) }, group: call.group, for: rights, finish)
    }

    private func store(
        _ offsets: [(key: PartitionKey, offset: Int64)], group: ByteString, for rights: Rights,
        _ completion: @escaping (OperationError?) -> Void
    ) {
        proposals += 1
        let proposal = proposals
        for (key, offset) in offsets { proposed[Key(group: group, partition: key)] = (offset, proposal) }
        let metadata = CommittedOffset.permanentMetadata
        let committed = offsets.map { CommittedOffset(key: $0.key, offset: $0.offset, metadata: metadata) }
        hub.offsets.commit(committed, group: group, for: rights) { [unowned self] result in
            for key in offsets.map({ Key(group: group, partition: $0.key) }) where proposed[key]?.proposal == proposal {
                proposed[key] = nil
            }
            if case .failure(let error) = result { completion(error) } else { completion(nil) }
        }
    }

    // MARK: Finding

    private func find(_ call: FindOffsetCall, _ rights: Rights, _ respond: @escaping Respond<Int64?>) {
        if let error = rights.refusal(ofQueryAbout: .topic, call.topic) { return respond(.failure(error)) }
        if !call.group.isEmpty, let error = rights.refusal(ofQueryAbout: .group, call.group) {
            return respond(.failure(error))
        }
        guard let topic = rights.view.topic(named: call.topic), call.partition < topic.partitions.count else {
            return respond(.failure(.unknownTopic))
        }
        let key = PartitionKey(topic: topic.number, partition: call.partition)
        let partition = topic.partitions[Int(call.partition)]
        switch call.kind {
        case .logStart: respond(.success(partition.logStartOffset))
        case .stableEnd: respond(.success(partition.lastStableOffset))
        case .end: respond(.success(partition.endOffset))
        case .committed: respond(.success(rights.view.offsets(ofGroup: call.group).offset(of: key)?.offset))
        case .start, .startOrEnd: findStart(call, key, in: topic, rights, respond)
        }
    }

    /// Finds the offset at which a consumer begins. A group that has offsets in the topic has missed nothing so far,
    /// so it reads a partition without an offset from the log start.
    private func findStart(
        _ call: FindOffsetCall, _ key: PartitionKey, in topic: Topic, _ rights: Rights,
        _ respond: @escaping Respond<Int64?>
    ) {
        let offsets = rights.view.offsets(ofGroup: call.group)
        if let committed = offsets.offset(of: key) { return respond(.success(committed.offset)) }
        let partition = topic.partitions[Int(key.partition)]
        let first = offsets.lowerBound { $0.key.topic < key.topic }
        let readsTopic = offsets[first...].first?.key.topic == key.topic
        if readsTopic || topic.name == RocketMQTopic(retriesOf: call.group).storedName {
            return respond(.success(partition.logStartOffset))
        }
        guard call.kind == .startOrEnd, rights.allow(.read, .group, call.group),
            rights.allow(.read, .topic, topic.name), !topic.partitions.allSatisfy(isYoung)
        else {
            return respond(.success(isYoung(partition) ? 0 : nil))
        }
        // The group begins in all partitions at once. Otherwise its first commit would send it to the log start of the
        // other partitions, and a consumer that dies before its first commit would skip what has arrived since.
        let starts = topic.partitions.enumerated().map { number, partition in
            (
                key: PartitionKey(topic: key.topic, partition: UInt32(number)),
                offset: isYoung(partition) ? 0 : partition.lastStableOffset
            )
        }
        let isNew = { [self] (key: PartitionKey) in proposed[Key(group: call.group, partition: key)] == nil }
        let finish = { (error: OperationError?) in
            if let error = error ?? rights.refusal(ofQueryAbout: .group, call.group) { return respond(.failure(error)) }
            respond(.success(rights.view.offsets(ofGroup: call.group).offset(of: key)?.offset))
        }
        guard isNew(key) else { return whenCurrent(finish) }
        store(starts.filter { isNew($0.key) }, group: call.group, for: rights, finish)
    }

    private func isYoung(_ partition: PartitionState) -> Bool {
        partition.logStartOffset == 0 && partition.byteCount < settings.youngPartitionBytes
    }
}
