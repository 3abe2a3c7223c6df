import HoldfastAccess
import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastNode
import HoldfastQueues
import HoldfastRecords
import HoldfastRocketMQWire

/// Returns the dead letters of a group to its consumers, on the leader. The caller checks the client's rights.
///
/// Each step brings the oldest dead letters to their `RedriveTarget`, and then deletes them. So a redrive that fails
/// can be begun again: it loses nothing, and repeats one step at most. Only the beginning of a topic can be deleted, so
/// a dead letter that must stay is copied to the end if it is in the way.
final class Redrives {
    typealias Completion = (Result<(moved: Int, left: Int64), OperationError>) -> Void

    private struct Redrive {
        let group: ByteString
        let source: PartitionKey
        /// End of the dead letters when the redrive began. Messages that fail again are not moved again.
        let end: Int64
        let limit: Int
        /// User whose quota the copies count for; empty for the operator.
        let payer: ByteString
        var moved = 0
        /// Offset from which the redrive searches for a dead letter with a target. Those before it have none.
        var searchOffset: Int64 = 0
        /// Offset that the last search has found.
        var found: Int64 = -1
        let completion: Completion
    }

    private static let messagesPerStep = 512
    private static let bytesPerStep = 512 << 10
    private static let stepTimeout = Duration.seconds(5)

    private unowned let gateway: RocketMQGateway
    private unowned let hub: GatewayHub
    private let reader: RecordReader
    /// Groups with a redrive under way. Two at once would copy the same messages.
    private var running: Set<ByteString> = []

    init(_ gateway: RocketMQGateway, _ reader: RecordReader) {
        (self.gateway, hub, self.reader) = (gateway, gateway.hub, reader)
    }

    /// Moves at most `limit` dead letters. They begin with a retry count of 0. The error is `unknownTopic` if the group
    /// never had any, and `refused(.entryFull)` while another redrive of the group is under way. A redrive stops with
    /// `refused(.unreadableRecords)` at a record whose copy would lack its headers.
    func redrive(group: ByteString, limit: Int, payer: ByteString = "", completion: @escaping Completion) {
        guard hub.replica.leader != nil else { return completion(.failure(.notLeader)) }
        guard let topic = hub.broker.topicNumber(named: HoldfastBroker.Subscription.deadLetterTopic(ofGroup: group)),
            hub.broker.isQueue(topic: topic) == false, case let source = PartitionKey(topic: topic, partition: 0),
            let end = hub.broker.partition(source)?.lastStableOffset
        else { return completion(.failure(.unknownTopic)) }
        guard running.insert(group).inserted else { return completion(.failure(.refused(.entryFull))) }
        let finish: Completion = { [unowned self] in
            running.remove(group)
            completion($0)
        }
        step(Redrive(group: group, source: source, end: end, limit: limit, payer: payer, completion: finish))
    }

    private func step(_ redrive: Redrive) {
        guard let partition = hub.broker.partition(redrive.source) else {
            return redrive.completion(.failure(.unknownTopic))
        }
        let (start, offset) = (partition.logStartOffset, max(partition.logStartOffset, redrive.searchOffset))
        guard offset < redrive.end, redrive.moved < redrive.limit else {
            return redrive.completion(.success((redrive.moved, partition.endOffset - start)))
        }
        let count = min(Self.messagesPerStep, Int(redrive.end - offset))
        reader.read(redrive.source, from: offset, .init(count: count, bytes: Self.bytesPerStep), connection: 0) {
            [unowned self] result in
            switch result {
            case .success(let (records, next)):
                let readable = Array(records.prefix { !$0.lacksHeaders })
                let end = records.dropFirst(readable.count).first?.offset
                if readable.isEmpty, end != nil { return redrive.completion(.failure(.refused(.unreadableRecords))) }
                onRead(readable, before: end ?? next, areOldest: offset == start, redrive)
            case .failure(let error): redrive.completion(.failure(error))
            }
        }
    }

    private func onRead(_ records: [Record], before end: Int64, areOldest: Bool, _ redrive: Redrive) {
        let now = hub.proxy.leaderMilliseconds
        let letters = records.map { ($0, RedriveTarget(of: $0, group: redrive.group, hub.broker, now: now)) }
        let last = letters.indices.filter { letters[$0].1 != nil }.prefix(redrive.limit - redrive.moved).last
        if areOldest, let last { return move(letters[...last], before: records[last].offset + 1, redrive) }
        if areOldest, records.isEmpty || redrive.found >= end { return move(letters[...], before: end, redrive) }
        var next = redrive
        (next.searchOffset, next.found) = last.map { (0, records[$0].offset) } ?? (end, -1)
        // A read from memory ends at once, so the search goes on in a later turn.
        hub.replica.compute({}) { [unowned self] in step(next) }
    }

    private func move(_ letters: ArraySlice<(Record, RedriveTarget?)>, before offset: Int64, _ redrive: Redrive) {
        let (group, now, deadline) = (redrive.group, hub.proxy.leaderMilliseconds, hub.now + Self.stepTimeout)
        var (retries, kept, originals) = ([NewRecord](), [NewRecord](), [PartitionKey: [Int64]]())
        for (record, target) in letters {
            switch target {
            case .retryTopic:
                retries.append(NewRecord(copying: record, of: .init(deadLettersOf: group), retryCount: 0, at: now))
            case .original(let key, let offset): originals[key, default: []].append(offset)
            case nil: kept.append(.init(key: record.key, value: record.value, headers: record.headers, timestamp: now))
            }
        }
        // Deduplication would take such a copy for a repeat, and drop it.
        guard kept.isEmpty || hub.broker.dedup[redrive.source.topic] == nil else {
            let reason = "this redrive needs a dead-letter topic without deduplication"
            return redrive.completion(.failure(.reservedTopic(reason: reason)))
        }
        if !redrive.payer.isEmpty {
            let bytes = (retries + kept).reduce(0) { sum, copy in
                copy.headers.reduce(sum + (copy.key?.count ?? 0) + (copy.value?.count ?? 0)) {
                    $0 + $1.name.count + ($1.value?.count ?? 0)
                }
            }
            hub.quotas.charge(.producerByteRate, bytes: bytes, to: redrive.payer)
        }
        var (next, open, failure) = (redrive, originals.count + 1, OperationError?.none)
        next.moved += letters.count - kept.count
        let onStored = { [unowned self] (error: OperationError?) in
            (open, failure) = (open - 1, failure ?? error)
            if open > 0 { return }
            if let failure { return redrive.completion(.failure(failure)) }
            if kept.isEmpty { return delete(before: offset, next) }
            hub.proxy.append(kept, to: redrive.source, deadline: hub.now + Self.stepTimeout) { [unowned self] in
                if let error = $0.error { redrive.completion(.failure(error)) } else { delete(before: offset, next) }
            }
        }
        for key in originals.keys.sorted() {
            do {
                try hub.subscriptions.manager().redeliver(originals[key] ?? [], group: group, at: key) {
                    onStored($0.error.map { OperationError($0) })
                }
            } catch {
                onStored(error)
            }
        }
        if retries.isEmpty { return onStored(nil) }
        let topic = RocketMQTopic(retriesOf: group)
        let user = Principal(declaredBy: redrive.payer)
        hub.proxy.createTopic(
            topic.storedName, partitions: 1, configs: Topics.configs(of: topic), by: user, deadline: deadline
        ) { [unowned self] error in
            guard let target = gateway.topics.find(topic)?.key(0) else { return onStored(error ?? .unknownTopic) }
            let origin = RocketMQTopic(deadLettersOf: group).storedName
            let sources = hub.broker.missingSources(of: target.topic, forCopyFrom: origin)
            hub.proxy.addSources(sources, to: target.topic, of: group, by: user, deadline: deadline) {
                [unowned self] error in
                if let error { return onStored(error) }
                hub.proxy.append(retries, to: target, deadline: deadline) { onStored($0.error) }
            }
        }
    }

    private func delete(before offset: Int64, _ redrive: Redrive) {
        hub.propose([.records(.delete(redrive.source, before: offset))]) { [unowned self] outcomes in
            if let error = OperationError(outcomes[0]) { redrive.completion(.failure(error)) } else { step(redrive) }
        }
    }
}
