import HoldfastBytes
import HoldfastCompression
import HoldfastRocketMQWire
import HoldfastSimulatedIO

/// Part of a `RocketMQConsumer` that reads one partition, for as long as the consumer owns it.
final class PartitionPuller {
    /// Time for which a pull may wait at the broker, in microseconds.
    private static let suspension: UInt64 = 1_500_000
    /// Offset that no partition reaches. To learn whether the consumer has unfinished messages, a node responds with a
    /// next offset above this (a *probe*). A C++ client pulls there, but commits that offset only if it is idle.
    private static let impossibleOffset: Int64 = 1 << 40

    let partition: RocketMQPartition
    private unowned let consumer: RocketMQConsumer
    /// Offset of the next pull; nil until the group's offset is known.
    private var next: Int64?
    /// Offsets of the messages that the application has not finished.
    private var unfinished: [Int64] = []
    /// Send-backs without a response: the message's offset, the number of the connection, and the request.
    private var openSendBacks: [(offset: Int64, connection: Int, record: RocketMQHistory.SendBack)] = []
    /// Offset that a C++ client goes on committing after a *rewind*, until it computes a new one; nil if there is none.
    /// In a rewind, the node responds with a next offset below that of the pull, so messages are delivered again.
    private var keptOffset: Int64?
    /// Highest offset from which the consumer was rewound.
    private var rewoundFrom: Int64 = 0
    /// The last rewind: its connection, the offset from which the consumer was rewound, and the messages received since
    /// then that are not finished. Nil once a pull uses another connection.
    private var replay: (connection: Int, end: Int64, unfinished: [Int64])?
    /// Impossible offset of the next pull, and whether the client has also taken it as its offset to commit.
    private var probe: (offset: Int64, isCommitted: Bool)?
    private(set) var isDropped = false

    init(_ partition: RocketMQPartition, of consumer: RocketMQConsumer) {
        self.partition = partition
        self.consumer = consumer
    }

    private var simulation: Simulation { consumer.simulation }
    private var history: RocketMQGroupHistory { consumer.groupHistory }
    /// The offset that the consumer commits.
    private var position: Int64? { keptOffset ?? next.map { min(unfinished.min() ?? $0, $0) } }

    /// Gives the partition up. If the consumer still owns it, the next rebalance begins anew.
    func drop() {
        commit()
        isDropped = true
    }

    // MARK: Offsets

    func begin() {
        guard let broker = consumer.broker else { return drop() }
        let header = QueryOffsetRequest.with {
            $0.group = consumer.group.name
            $0.topic = partition.topic
            $0.partition = partition.index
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
        let header = PartitionRequest.with {
            $0.topic = partition.topic
            $0.partition = partition.index
        }
        consumer.call(RemotingCommand(.getMaxOffset, fields: header.fields), at: broker) { [self] response in
            guard let response, response.responseCode == .success else { return drop() }
            next = try OffsetResponse(response.fields).offset
            pull()
        }
    }

    func commit() {
        guard !isDropped, let position, let broker = consumer.broker else { return }
        let header = UpdateOffsetRequest.with {
            $0.group = consumer.group.name
            $0.topic = partition.topic
            $0.partition = partition.index
            $0.offset = position
        }
        let commit = history.commit(position, in: partition, machine: broker, at: simulation.now)
        let isOneway = consumer.random.chance(perMille: 600)
        let connection = consumer.connect(to: broker).socket.number
        let passed = openSendBacks.filter { $0.connection == connection && $0.offset < position }
        let repeated = replay?.connection == connection && position <= replay?.end ?? 0 ? replay?.unfinished.min() : nil
        consumer.call(
            RemotingCommand(.updateConsumerOffset, isOneway: isOneway, fields: header.fields), at: broker,
            onRead: { [self] in commit.arrivedAt = simulation.now },
            onResponse: { [self] response in
                guard response.responseCode == .success else { return }
                commit.acknowledgedAt = simulation.now
                if let repeated, repeated < position {
                    consumer.check("T10: offset \(position) of \(partition) passes the repeated message \(repeated)")
                }
                if let open = passed.first(where: { open in openSendBacks.contains { $0.record === open.record } }) {
                    consumer.check(
                        "T6: offset \(position) of \(partition) is stored before the retry of \(open.offset)")
                }
            })
    }

    // MARK: Messages

    private func pull() {
        guard !isDropped, let start = next, let position, let broker = consumer.broker else { return }
        let header = PullRequest.with {
            $0.group = consumer.group.name
            $0.topic = partition.topic
            $0.partition = partition.index
            $0.offset = start
            $0.commitOffset = position
            $0.maxMessages = consumer.random.pick([2, 32])
            $0.flags = position > 0 ? [.suspends, .commitsOffset] : .suspends
            $0.suspendMilliseconds = Duration.microseconds(Self.suspension).wholeMilliseconds
            if let probe {
                $0.offset = probe.offset
                $0.commitOffset = probe.isCommitted ? probe.offset : position
            }
        }
        let connection = consumer.connect(to: broker).socket.number
        if replay?.connection != connection { replay = nil }
        let commit = position > 0 ? history.commit(position, in: partition, machine: broker, at: simulation.now) : nil
        let query = history.beginQuery(partition)
        consumer.call(
            RemotingCommand(.pullMessage, fields: header.fields), at: broker,
            timeout: Self.suspension + consumer.timeout,
            onRead: { [self] in
                commit?.arrivedAt = simulation.now
                let end = consumer.workload.end(of: partition, at: simulation.machines[broker])
                if start > end ?? 0 { simulation.coverage[.pulledAhead] += 1 }
            }, completion: { [self] in try onPulled($0, from: start, over: connection, query) })
    }

    private func onPulled(
        _ response: RemotingCommand?, from start: Int64, over connection: Int, _ query: RocketMQGroupHistory.Query
    ) throws {
        if response?.responseCode == .pullOffsetMoved {
            return consumer.check("T8: the valid offset \(start) of \(partition) is called wrong")
        }
        guard let response, [.success, .pullNotFound, .pullRetryImmediately].contains(response.responseCode) else {
            return consumer.after(about: 200_000) { [self] in pull() }
        }
        var messages = try StoredMessage.list(from: response.body)
        for index in messages.indices where messages[index].systemFlags.codec == .zlib {
            messages[index].body = try DeflateBlocks.decompress(messages[index].body, limit: .max).plain
        }
        let end = try PullResponse(response.fields).nextOffset
        let isCppWithoutMessages = consumer.language == .cpp && messages.isEmpty
        probe = isCppWithoutMessages && end >= Self.impossibleOffset ? (end, unfinished.isEmpty) : nil
        if probe != nil { return pull() }
        if isCppWithoutMessages, end < start {
            if !consumer.group.isOrderly {
                keptOffset = position
                rewoundFrom = max(rewoundFrom, start)
                replay = (connection, start, [])
            }
            // A rewind does not go behind the group's offset.
            consumer.check(history.responded(to: query, offset: min(end, history.storedOffset(in: partition) ?? 0)))
        } else {
            consumer.check(history.pulled(messages.map(\.offset), from: start, next: end, in: partition))
            if messages.isEmpty, unfinished.isEmpty { keptOffset = nil }
        }
        next = end
        for message in messages {
            let id = try consumer.workload.identify(message)
            consumer.check(consumer.history.read(id, at: message.offset, in: partition, time: simulation.now))
            let isRetry = partition.topic != RocketMQPlan.topic
            guard message.reconsumeTimes == (isRetry ? RocketMQPlan.maximumRetries : 0) else {
                throw ViolationError("T6: message \(id) in \(partition) has \(message.reconsumeTimes) retries")
            }
            unfinished.append(message.offset)
            replay?.unfinished.append(message.offset)
            consumer.after(about: consumer.plan.processingTime) { [self] in
                // The application fails once on some messages, and always on a few.
                let fails = !consumer.group.isOrderly && id % (isRetry ? 21 : 7) == 0
                if fails { sendBack(message) } else { finish(message) }
            }
        }
        pull()
    }

    private func finish(_ message: StoredMessage) {
        if let position = unfinished.firstIndex(of: message.offset) { unfinished.remove(at: position) }
        replay?.unfinished.removeAll { $0 == message.offset }
        // A C++ client without unfinished messages commits the end of all that it has ever read.
        keptOffset = unfinished.isEmpty && next ?? 0 < rewoundFrom ? rewoundFrom : nil
    }

    // MARK: Send-backs

    private func register(_ message: StoredMessage) -> RocketMQHistory.SendBack {
        consumer.history.sendBack(
            at: message.offset, in: partition, group: consumer.group.name,
            retryTime: simulation.now + RocketMQPlan.delayLevels[2])
    }

    private func sendBack(_ message: StoredMessage) {
        guard !isDropped, let broker = consumer.broker else { return }
        let header = SendBackRequest.with {
            $0.group = consumer.group.name
            $0.locator = message.locator
            $0.maxReconsumeTimes = RocketMQPlan.maximumRetries
            if consumer.language == .java { $0.originTopic = RocketMQPlan.topic }
        }
        let record = register(message)
        let elections = simulation.observer.elections
        openSendBacks.append((message.offset, consumer.connect(to: broker).socket.number, record))
        consumer.call(
            RemotingCommand(.consumerSendMessageBack, fields: header.fields), at: broker,
            timeout: consumer.random.pick([1, consumer.timeout, consumer.timeout]),
            onRead: { [self] in consumer.workload.onRead(record, by: simulation.machines[broker]) },
            onResponse: { [self] response in
                openSendBacks.removeAll { $0.record === record }
                guard response.responseCode == .success else {
                    throw ViolationError("T6: a send-back is given up: \(response.remark)")
                }
                record.isOwed = true
                if simulation.observer.elections > elections { simulation.coverage[.sendBackOutlivedLeader] += 1 }
            },
            completion: { [self] response in
                if response?.responseCode == .success { return finish(message) }
                if consumer.language == .java { return try sendCopy(of: message) }
                // The C++ core of the Python package commits past the message.
                simulation.coverage[.sendBackAbandoned] += 1
                finish(message)
                commit()
            })
    }

    /// Sends the message to the retry topic, as Java does after a failed send-back.
    private func sendCopy(of message: StoredMessage) throws {
        guard let broker = consumer.broker else { return }
        var properties = SimulatedRocketMQ.properties(of: try consumer.workload.identify(message))
        properties.add("RETRY_TOPIC", RocketMQPlan.topic)
        properties.add("DELAY", 3 + message.reconsumeTimes)
        let header = SendRequest.with {
            $0.topic = consumer.group.retryTopic
            $0.properties = properties.finish()
            $0.reconsumeTimes = message.reconsumeTimes + 1
            $0.maxReconsumeTimes = RocketMQPlan.maximumRetries
        }
        let record = register(message)
        consumer.call(RemotingCommand(header.code, fields: header.fields, body: message.body), at: broker) { [self] in
            guard $0?.responseCode == .success else {
                return consumer.after(about: 500_000) { [self] in sendBack(message) }
            }
            record.isOwed = true
            finish(message)
        }
    }
}
