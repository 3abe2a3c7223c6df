import HoldfastBytes
import HoldfastRecords

@testable import HoldfastBroker

extension FuzzTarget {
    static let brokerCommand = FuzzTarget(
        "broker-command", "commands as stored in the log; those that decode survive encoding",
        seeds: { commands.map { $0.encode(at: .highest) } },
        run: { input in
            guard let command = accepted({ try Command.decode(input) }) else { return }
            require(try Command.decode(command.encode(at: .highest)) == command, "\(command) survives encoding")
        })

    static let brokerLog = FuzzTarget(
        "broker-log", "a log of commands; a state and its copy from a snapshot must answer the same",
        // The target copies the whole state for each command.
        budget: Budget(milliseconds: 3_000, nanosecondsPerByte: 20_000, mebibytes: 32),
        seeds: {
            let entries = commands.enumerated().map { entry($1, at: Int64(1000 + $0)) }
            return entries.map { .joined([entries[0], $0]) } + [.joined(entries), .joined(entries + entries)]
        },
        run: { input in
            var choices = ByteReader(input)
            var broker = Broker()
            broker.state.directory.limits = .init(partitionsPerTopic: 50)
            while !choices.isAtEnd {
                let timestamp = accepted { try choices.int64() } ?? 0
                let payload = choices.counted()
                var copy = try Broker(snapshot: .joined(broker.encodeSnapshot()))
                copy.state.directory.limits = broker.directory.limits
                let index = broker.appliedIndex + 1
                let term = max(1, index / 4)
                let result = accepted {
                    try broker.apply(index: index, term: term, timestamp: timestamp, payload: payload)
                }
                let other = accepted {
                    try copy.apply(index: index, term: term, timestamp: timestamp, payload: payload)
                }
                require(result == other, "\(String(describing: result)) is also \(String(describing: other))")
                require(broker.digest() == copy.digest(), "equal states after equal commands")
            }
            inspect(broker)
        })

    static let brokerSnapshot = FuzzTarget(
        "broker-snapshot", "the state in a snapshot; one that decodes survives encoding and can be used",
        budget: .node,
        seeds: {
            var broker = Broker()
            var seeds = [ByteSlice.joined(broker.encodeSnapshot())]
            for (number, command) in commands.enumerated() {
                _ = try broker.apply(
                    index: UInt64(number + 1), term: 1, timestamp: Int64(number), payload: command.encode(at: .highest))
                seeds.append(.joined(broker.encodeSnapshot()))
            }
            return seeds
        },
        run: { input in
            guard var broker = accepted({ try Broker(snapshot: input) }), broker.directory.nextNumber < 1000 else {
                return
            }
            let encoded = ByteSlice.joined(broker.encodeSnapshot())
            require(
                ByteSlice.joined(try Broker(snapshot: encoded).encodeSnapshot()) == encoded, "the state survives")
            inspect(broker)
            for command in commands where broker.appliedIndex < .max {
                _ = try broker.apply(
                    index: broker.appliedIndex + 1, term: broker.appliedTerm, timestamp: 5,
                    payload: command.encode(at: .highest))
            }
        })

    /// Makes all queries that a consumer can make, for every partition.
    private static func inspect(_ broker: Broker) {
        _ = broker.lowestLiveIndex
        _ = broker.remoteUsage
        for topic in broker.topics {
            require(broker.topic(id: topic.id)?.number == topic.number, "topic \(topic.name) is found by its id")
            for (number, partition) in topic.partitions.enumerated() {
                let key = PartitionKey(topic: topic.number, partition: UInt32(number))
                require(partition.logStartOffset <= partition.endOffset, "the log start is not after the end")
                for offset in [0, partition.logStartOffset, partition.endOffset - 1, partition.endOffset, .max, -1] {
                    var ranges: [StoredRange] = []
                    _ = broker.locate(key, from: offset, maximumBytes: 1 << 20, into: &ranges)
                }
            }
        }
    }

    private static func entry(_ command: Command, at timestamp: Int64) -> ByteSlice {
        .joined([ByteWriter.bytes { $0.int64(timestamp) }, command.encode(at: .highest).counted])
    }

    static var commands: [Command] {
        let first = recordCommands + queueCommands + timelineCommands.map { .backups(.timeline($0)) }
        let writer = first.firstIndex(of: .backups(.timeline(.addWriter(token: 4)))) ?? 0
        return first + remoteSegmentCommands(of: WriterID(index: UInt64(writer + 1), token: 4))
    }

    private static var recordCommands: [Command] {
        let configs = [
            ConfigEntry(name: "message.timestamp.type", value: "LogAppendTime"),
            ConfigEntry(name: "retention.ms", value: "1000"),
        ]
        return [
            .topics(.create(name: "t", id: TopicID(high: 1, low: 2), partitionCount: 2, configs: configs)),
            .producers(.allocate(bumping: nil)), .producers(.allocate(bumping: ProducerIdentity(id: 0, epoch: 0))),
            .producers(.startSeries(random: 1)), .producers(.retire),
            .records(.produce(ProduceTable(items: [item(0, sequence: 0, at: 121), item(nil, sequence: -1, at: 221)]))),
            .records(.produce(ProduceTable(items: [item(0, sequence: 3, at: 66)]))), .records(.replace(replacement)),
            .topics(.addPartitions(topic: 0, total: 4)),
            .topics(
                .configure(
                    topic: 0,
                    changes: [
                        ConfigChange(name: "max.message.bytes", value: "5000"),
                        ConfigChange(name: "retention.ms", value: nil),
                    ], replacesAll: false)),
            .configuration(
                .set(
                    .brokers, changes: [ConfigChange(name: "log.retention.ms", value: "7")], replacesAll: true)),
            .configuration(
                .set(
                    .group("g"), changes: [ConfigChange(name: "consumer.session.timeout.ms", value: "50000")],
                    replacesAll: false)),
            .records(.delete(PartitionKey(topic: 0, partition: 1), before: 1)),
            .topics(.create(name: "u", id: TopicID(high: 3, low: 4), partitionCount: 1, configs: [])),
            .topics(.delete(1)), .backups(.recordBackup(CompletedBackup(cluster: "c", startedAt: 1))),
            .backups(.saveRestore(RestoreProgress(topic: 0, source: 2))), .backups(.endRestore(topic: 1)),
        ]
    }

    /// Moves the records of the replacement to a remote segment, and then retires it.
    private static func remoteSegmentCommands(of writer: WriterID) -> [Command] {
        let key = PartitionKey(topic: 0, partition: 1)
        let enabling = ConfigChange(name: "remote.storage.enable", value: "true")
        let segment = RemoteSegment(
            id: RemoteSegmentID(timeline: TimelineID(1), writer: writer, counter: 1), baseOffset: 0, endOffset: 3,
            maxTimestamp: 900, storedIndex: 4, batchLength: 100, indexLength: 60, indexChecksum: 0)
        return [
            .topics(.configure(topic: 0, changes: [enabling], replacesAll: false)),
            .records(.addRemoteSegment(key, segment, generation: 1)), .records(.expire(key, before: 3)),
        ]
    }

    private static var timelineCommands: [TimelineCommand] {
        let base = BaseBackup(
            first: 3, last: 4, timeMs: 5, stateLength: 6, writer: .init(index: 7, token: 8), counter: 9)
        return [
            .begin(TimelineID(1), token: 2, first: 3, reason: nil), .addWriter(token: 4), .mark(6, timeMs: 5),
            .addBaseBackup(KeptBaseBackup(base)), .skip(first: 11), .expire(before: 2),
            .releaseRemoteSegments(through: 0),
        ]
    }

    /// The queue gets topic number 2.
    private static var queueCommands: [Command] {
        let (queue, exchange) = (QueueName(host: "/", name: "q"), QueueName(host: "/", name: "e"))
        let declaration = QueueDeclaration(
            name: queue, isDurable: true, isAutoDelete: true, arguments: ["x-message-ttl": .int32(5)])
        let binding = Binding(key: "*.a", destination: .queue(2), arguments: [:])
        var delivery = QueueUpdate(steps: [])
        delivery.table = ProduceTable(items: [
            ProduceItem(
                key: PartitionKey(topic: 2, partition: 0), baseOffset: 0, recordCount: 5, position: 0, length: 100,
                maxTimestamp: 900, producerId: -1, producerEpoch: -1, baseSequence: -1,
                flags: ProduceItem.logAppendTimeFlag)
        ])
        delivery.table.assignPositions(after: delivery.tail.count)
        var (step, move) = (QueueUpdate.Step(queue: 2), QueueUpdate.Move(targets: [2]))
        for range in [0..<1, 2..<3] as [Range<Int64>] { step.settled.insert(range) }
        move.offsets.insert(3..<4)
        (step.moves, step.deliveredLimit, step.marks) = ([move], 16, .wasConsumed)
        return [
            .queues(.declare(declaration, id: TopicID(high: 5, low: 6))),
            .routing(
                .declare(
                    ExchangeDeclaration(
                        name: exchange, type: .topic, isDurable: true, isAutoDelete: true, isInternal: false,
                        arguments: [:]))),
            .routing(.bind(source: exchange, binding)), .queues(.update(delivery)),
            .queues(.update(QueueUpdate(steps: [step]))), .routing(.unbind(source: exchange, binding)),
            .routing(.delete(exchange, ifUnused: true)),
        ]
    }

    /// Replaces batches that the commands before it have stored.
    private static var replacement: Replacement {
        let row = item(nil, sequence: -1, at: 0)
        let cleaning = Replacement.Cleaning(through: 3, time: 5, hasTombstones: true, removedTombstones: false)
        let part = Replacement.Part(
            key: row.key, generation: 0, baseOffset: 0, nextOffset: 3, rowCount: 1, storedIndex: 4,
            purpose: .endOfCleaning(cleaning))
        return Replacement(parts: [part], rows: [row], at: .highest)
    }

    private static func item(_ producer: Int64?, sequence: Int32, at position: UInt32) -> ProduceItem {
        ProduceItem(
            key: PartitionKey(topic: 0, partition: producer == nil ? 1 : 0), baseOffset: Int64(max(sequence, 0)),
            recordCount: 3, position: position, length: 100, maxTimestamp: 900, producerId: producer ?? -1,
            producerEpoch: producer == nil ? -1 : 0, baseSequence: sequence, flags: 0)
    }
}

extension Broker {
    fileprivate mutating func apply(
        index: UInt64, term: UInt64, timestamp: Int64, payload: ByteSlice
    ) throws(ApplyError) -> ApplyResult {
        var changes = BrokerChanges()
        return try apply(index: index, term: term, timestamp: timestamp, payload: payload, changes: &changes)
    }
}
