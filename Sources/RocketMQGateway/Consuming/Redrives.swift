import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastNode
import HoldfastRecords
import HoldfastRocketMQWire

/// Moves the dead letters of a group back to its retry topic, on the leader. The caller checks the client's rights.
///
/// Each step stores copies of the oldest dead letters, and then deletes the originals. So a redrive that fails can be
/// begun again: it loses nothing, and repeats one step at most.
final class Redrives {
    typealias Completion = (Result<(moved: Int, left: Int64), OperationError>) -> Void

    private struct Redrive {
        let topic: RocketMQTopic
        let source: PartitionKey
        let target: PartitionKey
        /// End of the dead letters when the redrive began. Messages that fail again are not moved again.
        let end: Int64
        let limit: Int
        var moved = 0
        let completion: Completion
    }

    private static let messagesPerStep = 512
    private static let bytesPerStep = 512 << 10
    private static let stepTimeout = Duration.seconds(5)

    private unowned let gateway: RocketMQGateway
    private unowned let hub: GatewayHub
    private let reader: RecordReader
    /// Groups with a redrive under way. Two at once would copy the same messages.
    private var running: Set<String> = []

    init(_ gateway: RocketMQGateway, _ reader: RecordReader) {
        (self.gateway, hub, self.reader) = (gateway, gateway.hub, reader)
    }

    /// Moves at most `limit` dead letters. They begin with a retry count of 0. The error is `unknownTopic` if the group
    /// never had any, and `refused(.entryFull)` while another redrive of the group is under way. A redrive stops with
    /// `refused(.unreadableRecords)` at a record whose copy would lack its headers.
    func redrive(group: String, limit: Int, completion: @escaping Completion) {
        guard hub.replica.leader != nil else { return completion(.failure(.notLeader)) }
        let (topic, retries) = (RocketMQTopic(deadLettersOf: group), RocketMQTopic(retriesOf: group))
        guard RocketMQTopic(storedName: retries.storedName)?.group == group,
            let source = gateway.topics.find(topic)?.key(0), let end = hub.broker.partition(source)?.lastStableOffset
        else { return completion(.failure(.unknownTopic)) }
        guard running.insert(group).inserted else { return completion(.failure(.refused(.entryFull))) }
        let finish: Completion = { [unowned self] in
            running.remove(group)
            completion($0)
        }
        let (configs, deadline) = (Topics.configs(of: retries), hub.now + Self.stepTimeout)
        hub.proxy.createTopic(retries.storedName, partitions: 1, configs: configs, deadline: deadline) {
            [unowned self] error in
            guard let target = gateway.topics.find(retries)?.key(0) else {
                return finish(.failure(error ?? .unknownTopic))
            }
            step(Redrive(topic: topic, source: source, target: target, end: end, limit: limit, completion: finish))
        }
    }

    private func step(_ redrive: Redrive) {
        guard let partition = hub.broker.partition(redrive.source) else {
            return redrive.completion(.failure(.unknownTopic))
        }
        let start = partition.logStartOffset
        guard start < redrive.end, redrive.moved < redrive.limit else {
            return redrive.completion(.success((redrive.moved, partition.endOffset - start)))
        }
        let count = min(redrive.limit - redrive.moved, Self.messagesPerStep, Int(redrive.end - start))
        reader.read(redrive.source, from: start, .init(count: count, bytes: Self.bytesPerStep), connection: 0) {
            [unowned self] result in
            switch result {
            case .success(let (records, next)):
                guard let first = records.firstIndex(where: \.lacksHeaders) else {
                    return move(records, before: next, redrive)
                }
                if first == 0 { return redrive.completion(.failure(.refused(.unreadableRecords))) }
                move(Array(records[..<first]), before: records[first].offset, redrive)
            case .failure(let error): redrive.completion(.failure(error))
            }
        }
    }

    private func move(_ records: [Record], before offset: Int64, _ redrive: Redrive) {
        let deleteOriginals = { [unowned self] in
            hub.propose([.records(.delete(redrive.source, before: offset))]) { [unowned self] outcomes in
                if let error = OperationError(outcomes[0]) { return redrive.completion(.failure(error)) }
                var next = redrive
                next.moved += records.count
                step(next)
            }
        }
        if records.isEmpty { return deleteOriginals() }
        let now = hub.proxy.leaderMilliseconds
        let copies = records.map { NewRecord(copying: $0, of: redrive.topic, retryCount: 0, at: now) }
        hub.proxy.append(copies, to: redrive.target, deadline: hub.now + Self.stepTimeout) {
            if let error = $0.error { redrive.completion(.failure(error)) } else { deleteOriginals() }
        }
    }
}
