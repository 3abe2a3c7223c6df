import HoldfastBytes
import HoldfastRocketMQWire
import HoldfastSimulatedIO

/// Part of a `RocketMQConsumer` that reads one partition, for as long as the consumer owns it.
final class PartitionPuller {
    /// Time for which a pull may wait at the broker, in microseconds.
    private static let suspension: UInt64 = 1_500_000

    let partition: RocketMQPartition
    private unowned let consumer: RocketMQConsumer
    /// Offset of the next pull; nil until the group's offset is known.
    private var next: Int64?
    /// Offsets of the messages that the application has not finished, in order.
    private var unfinished: [Int64] = []
    private(set) var isDropped = false

    init(_ partition: RocketMQPartition, of consumer: RocketMQConsumer) {
        (self.partition, self.consumer) = (partition, consumer)
    }

    private var simulation: Simulation { consumer.simulation }
    private var history: RocketMQGroupHistory { consumer.groupHistory }
    /// The offset that the consumer may commit.
    private var position: Int64? { unfinished.first ?? next }

    /// Gives the partition up. If the consumer still owns it, the next rebalance begins anew.
    func drop() {
        commit()
        isDropped = true
    }

    // MARK: Offsets

    func begin() {
        guard let broker = consumer.broker else { return drop() }
        let header = QueryOffsetRequest.with {
            ($0.group, $0.topic, $0.partition) = (consumer.group.name, partition.topic, partition.index)
        }
        let query = history.beginQuery(partition)
        consumer.call(RemotingCommand(.queryConsumerOffset, fields: header.fields), at: broker) { [self] response in
            guard let response else { return drop() }
            let offset = response.responseCode == .success ? try OffsetResponse(response.fields).offset : nil
            // A C++ client tries again after an offset below -1.
            if consumer.language == .cpp, offset ?? 0 < -1 { return drop() }
            consumer.check(history.responded(to: query, offset: offset))
            guard let offset else { return beginAtEnd(at: broker) }
            next = offset
            pull()
        }
    }

    private func beginAtEnd(at broker: Int) {
        let header = PartitionRequest.with { ($0.topic, $0.partition) = (partition.topic, partition.index) }
        consumer.call(RemotingCommand(.getMaxOffset, fields: header.fields), at: broker) { [self] response in
            guard let response, response.responseCode == .success else { return drop() }
            next = try OffsetResponse(response.fields).offset
            pull()
        }
    }

    func commit() {
        guard !isDropped, let position, let broker = consumer.broker else { return }
        let header = UpdateOffsetRequest.with {
            ($0.group, $0.topic, $0.partition) = (consumer.group.name, partition.topic, partition.index)
            $0.offset = position
        }
        let commit = history.commit(position, in: partition, machine: broker, at: simulation.now)
        let isOneway = consumer.random.chance(perMille: 600)
        consumer.call(
            RemotingCommand(.updateConsumerOffset, isOneway: isOneway, fields: header.fields), at: broker,
            onRead: { [self] in commit.arrivedAt = simulation.now },
            onResponse: { [self] in if $0.responseCode == .success { commit.acknowledgedAt = simulation.now } })
    }

    // MARK: Messages

    private func pull() {
        guard !isDropped, let start = next, let position, let broker = consumer.broker else { return }
        let header = PullRequest.with {
            ($0.group, $0.topic, $0.partition) = (consumer.group.name, partition.topic, partition.index)
            ($0.offset, $0.commitOffset, $0.maxMessages) = (start, position, consumer.random.pick([2, 32]))
            $0.flags = position > 0 ? [.suspends, .commitsOffset] : .suspends
            $0.suspendMilliseconds = Duration.microseconds(Self.suspension).wholeMilliseconds
        }
        let commit = position > 0 ? history.commit(position, in: partition, machine: broker, at: simulation.now) : nil
        consumer.call(
            RemotingCommand(.pullMessage, fields: header.fields), at: broker,
            timeout: Self.suspension + consumer.timeout,
            onRead: { [self] in
                commit?.arrivedAt = simulation.now
                let end = consumer.workload.end(of: partition, at: simulation.machines[broker])
                if start > end ?? 0 { simulation.coverage[.pulledAhead] += 1 }
            }, completion: { [self] in try onPulled($0, from: start) })
    }

    private func onPulled(_ response: RemotingCommand?, from start: Int64) throws {
        if response?.responseCode == .pullOffsetMoved {
            return consumer.check("T8: the valid offset \(start) of \(partition) is called wrong")
        }
        guard let response, [.success, .pullNotFound, .pullRetryImmediately].contains(response.responseCode) else {
            return consumer.after(about: 200_000) { [self] in pull() }
        }
        let (messages, end) = (
            try StoredMessage.list(from: response.body), try PullResponse(response.fields).nextOffset
        )
        consumer.check(history.pulled(messages.map(\.offset), from: start, next: end, in: partition))
        next = end
        for message in messages {
            let id = try consumer.workload.identify(
                body: message.body, key: message.properties["KEYS"], tag: message.properties["TAGS"])
            consumer.check(consumer.history.read(id, at: message.offset, in: partition))
            unfinished.append(message.offset)
            consumer.after(about: consumer.plan.processingTime) { [self] in
                unfinished.removeAll { $0 == message.offset }
            }
        }
        pull()
    }
}
