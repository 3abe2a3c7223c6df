import HoldfastBytes
import HoldfastTestSupport

@testable import HoldfastBroker

/// A random history of a cluster, determined by its seed. Topics come and go, producers write, time passes, leaders
/// change.
struct RandomLog {
    private(set) var leader = Leader()
    private var random: SplitMix64
    private var producers: [ProducerIdentity] = []
    private var sequences: [Int64: Int32] = [:]
    private var serial = 0
    /// Log index of the last entry that moved batches of the partition.
    private var moves: [PartitionKey: UInt64] = [:]

    /// Applies at least `steps` entries.
    init(seed: UInt64, steps: Int) throws {
        random = SplitMix64(seed: seed)
        while leader.applied.count < steps { try step() }
    }

    var entries: [LogEntry] { leader.applied }

    private mutating func step() throws {
        leader.clock += random.below(200) == 0 ? 90_000_000 : Int64(random.below(50)) - 5
        switch random.below(40) {
        case 0..<24: produce()
        case 24..<28:
            leader.seal()
        case 28..<32: try apply()
        case 32: leader.changeTerm()
        case 33...35: try endTransaction()
        case 36: try move()
        default:
            leader.seal()
            _ = leader.propose(command())
        }
    }

    /// Like the leader's upkeep, one move at a time in each partition.
    private mutating func move() throws {
        let key = existingKey()
        guard moves[key].map({ $0 <= leader.broker.appliedIndex }) ?? true,
            let runs = leader.broker.partition(key)?.runCount
        else { return }
        moves[key] = try leader.move(key, run: random.below(runs), items: 1 + random.below(5))
    }

    private mutating func endTransaction() throws {
        let open = leader.broker.ongoingTransactions.filter { name in
            leader.broker.transaction(named: name).map { !leader.admission.isEnding($0.producer.id) } ?? false
        }
        if open.isEmpty { return }
        let nexts: [TransactionEnd.Next] = [
            .keep, .keep, .bump, .initialize(timeoutMilliseconds: Int32(serial), expected: nil),
        ]
        try leader.end(
            open[random.below(open.count)], commits: random.below(2) == 0, next: nexts[random.below(nexts.count)])
    }

    /// A command for one of three transactional ids, mostly with the current producer.
    private mutating func transactionCommand() -> Command {
        let name = "transaction-\(random.below(3))"
        guard var producer = leader.broker.transaction(named: ByteString(name))?.producer else {
            return .transactions(.initialize(name: ByteString(name), timeoutMilliseconds: 1, expected: nil))
        }
        if random.below(8) == 0 { producer.epoch += 1 }
        switch random.below(8) {
        case 0:
            return .transactions(
                .initialize(name: ByteString(name), timeoutMilliseconds: Int32(serial), expected: producer))
        case 1 where random.below(2) == 0:
            let commands: [TransactionCommand] = [
                .expire(before: leader.clock - 500), .evict(names: [ByteString(name)], keeping: 2),
                .restore(name: ByteString(name)),
            ]
            return .transactions(commands[Int(serial) % 3])
        case 2:
            let group = "group-\(random.below(4))"
            return .transactions(
                .add(name: ByteString(name), producer: producer, partitions: [], group: ByteString(group)))
        case 4:
            let offsets = [CommittedOffset(key: key(), offset: Int64(serial)), CommittedOffset(key: key(), offset: 1)]
            return .transactions(
                .addOffsets(
                    name: ByteString(name), producer: producer, group: "group-\(random.below(4))", offsets: offsets))
        default:
            return .transactions(
                .add(
                    name: ByteString(name), producer: producer, partitions: [existingKey(), existingKey(), key()],
                    group: nil))
        }
    }

    private mutating func apply() throws {
        leader.seal()
        for result in try leader.apply(random.below(6)) {
            if case .producer(let producer) = result { producers.append(producer) }
        }
    }

    private mutating func key() -> PartitionKey {
        let topic = UInt32(random.below(Int(leader.broker.directory.nextNumber) + 1))
        return PartitionKey(topic: topic, partition: UInt32(random.below(4)))
    }

    private mutating func existingKey() -> PartitionKey {
        let topics = leader.broker.topics
        if topics.isEmpty { return key() }
        let topic = topics[random.below(topics.count)]
        return PartitionKey(topic: topic.number, partition: UInt32(random.below(topic.partitions.count)))
    }

    private mutating func produce() {
        serial += 1
        let key = key()
        let count = 1 + random.below(4)
        let timestamp = leader.clock - Int64(random.below(5_000))
        let padding = random.below(10) == 0 ? 20_000 : random.below(30)
        if random.below(3) == 0, let name = leader.broker.ongoingTransactions.first,
            let transaction = leader.broker.transaction(named: name)
        {
            let there = transaction.partitions.filter { leader.broker.partition($0) != nil }
            let key = there.isEmpty ? key : there[random.below(there.count)]
            let place =
                Int64(key.topic) << 40 | Int64(key.partition) << 32 | transaction.producer.id << 16
                | Int64(transaction.producer.epoch)
            let sequence = sequences[place] ?? 0
            let bytes = batch(
                "t\(serial)", count: count, timestamp: timestamp, padding: padding, producer: transaction.producer,
                sequence: sequence, isTransactional: true)
            if case .accepted = leader.admit(bytes, key) { sequences[place] = sequence + Int32(count) }
            return
        }
        guard !producers.isEmpty, random.below(2) == 0 else {
            let bytes = batch("m\(serial)", count: count, timestamp: timestamp, padding: padding)
            _ = leader.admit(bytes, key)
            return
        }
        let producer = producers[random.below(producers.count)]
        let place = Int64(key.topic) << 40 | Int64(key.partition) << 32 | producer.id
        let expected = sequences[place] ?? 0
        let sequence = random.below(8) == 0 ? Int32(random.below(20)) : expected
        let bytes = batch(
            "p\(serial)", count: count, timestamp: timestamp, padding: padding, producer: producer, sequence: sequence)
        if case .accepted = leader.admit(bytes, key) { sequences[place] = sequence + Int32(count) }
    }

    private mutating func groupCommand() -> Command {
        let group = "group-\(random.below(4))"
        switch random.below(13) {
        case 9, 10: return .clock(.confirm(leader.clock + Int64(random.below(500))))
        case 0, 1:
            let members = (0..<random.below(3)).map { number in
                GroupMember(
                    id: "m\(number)", instance: number == 1 ? "i" : nil, clientID: "c", clientHost: "/h",
                    rebalanceTimeoutMilliseconds: 1, sessionTimeoutMilliseconds: 2,
                    subscription: ByteSlice(utf8: "s\(serial)"), assignment: ByteSlice(utf8: "a\(serial)"))
            }
            return .groups(
                .store(
                    GroupGeneration(
                        group: ByteString(group), number: Int32(serial), protocolType: "consumer",
                        protocolName: members.isEmpty ? nil : "range", leader: members.first?.id, members: members)))
        case 5:
            let members = (0..<random.below(3)).map { number in
                var member = ConsumerMember(
                    id: "m\(random.below(4))-\(number)", instance: number == 1 ? "i" : nil, rack: nil, clientID: "c",
                    clientHost: "/h", rebalanceTimeoutMilliseconds: 1, topics: ["t", "u"],
                    pattern: serial % 3 == 0 ? "p\(serial)" : nil, assignor: "range", epoch: Int32(serial))
                member.held = [key()]
                member.target = [key(), key()]
                if serial % 2 == 0 { member.assignmentEpochs = [AssignmentEpoch(key: member.held[0], epoch: 1)] }
                if serial % 4 == 0 { member.classic = ofBothProtocols.members[0].classic }
                return member
            }
            return .groups(
                .change(
                    ConsumerMembershipChange(
                        group: ByteString(group), epoch: Int32(serial), assignor: "uniform", changed: members,
                        removed: ["m\(random.below(4))-0"], replacesAll: serial % 5 == 0)))
        case 7 where serial % 2 == 0:
            let starts = [key(), key()].map {
                GroupStart(key: $0, offset: Int64(serial % 7), partitionCount: 1, isTentative: serial % 3 == 0)
            }
            return .groups(.begin(group: ByteString(group), starts: starts))
        case 4 where serial % 2 == 0:
            return .offsets(.evict(owner: serial % 4 == 0 ? nil : .anonymous, before: leader.clock, in: .all))
        case 2, 7: return .groups(.delete(ByteString(group)))
        case 3 where serial % 2 == 0:
            let gaps = [key(), key()].map { OffsetGap(key: $0, end: Int64(serial % 7), isSkipped: serial % 4 == 0) }
            return .offsets(.pass(group: ByteString(group), gaps: gaps))
        case 3: return .offsets(.delete(group: ByteString(group), keys: [key(), key()]))
        case 4: return .offsets(.expire(before: leader.clock - Int64(random.below(2_000))))
        case 8:
            return .rateQuotas(
                .set(
                    RateQuotaEntity(
                        user: random.below(2) == 0 ? nil : .named("u\(random.below(3))"), client: .standard),
                    changes: [
                        RateQuotaChange(kind: .consumerByteRate, bits: random.below(3) == 0 ? nil : random.next())
                    ]))
        case 11:
            let time = leader.clock - Int64(random.below(5_000))
            return .producers(
                serial % 3 == 0 ? .evict(owner: .anonymous, before: time, in: .all) : .expire(before: time))
        case 12: return access()
        default:
            let offsets = (0..<random.below(4)).map { _ in
                CommittedOffset(key: key(), offset: Int64(serial), leaderEpoch: 1, metadata: "note \(serial)")
            }
            return .offsets(.commit(group: ByteString(group), offsets: offsets))
        }
    }

    private mutating func access() -> Command {
        if random.below(4) == 0 {
            let user: ByteString = "u\(random.below(4))"
            let secret = ByteSlice([UInt8(random.below(3))])
            let commands: [AccessCommand] = [
                .setAccessKey(user: user, secret: secret), .setSealedKey(user: user, secret: secret, version: nil),
                .setSealedKey(user: user, secret: secret, version: leader.broker.accessKey(of: user)?.version),
                .endSession(user: user, expiry: Int64(random.below(50))),
            ]
            return .access(commands[random.below(commands.count)])
        }
        if random.below(3) == 0 {
            let key = ByteSlice([UInt8(random.below(200))])
            let credential = ScramCredential(salt: key, iterations: 4096, storedKey: key, serverKey: key)
            return .access(
                .setCredential(
                    user: "u\(random.below(4))", random.below(2) == 0 ? .sha256 : .sha512,
                    random.below(3) == 0 ? nil : credential))
        }
        let bindings = (0..<random.below(4)).map { _ in
            AclBinding(
                resource: AclResource(type: .topic, name: "t\(random.below(3))", isPrefix: random.below(2) == 0),
                rule: AclRule(
                    principal: .user("u\(random.below(3))"), host: "*", operation: .read,
                    isDenial: random.below(2) == 0))
        }
        return random.below(3) == 0 ? .access(.remove(bindings)) : .access(.add(bindings))
    }

    private mutating func command() -> Command {
        serial += 1
        let topic = UInt32(random.below(Int(leader.broker.directory.nextNumber) + 1))
        switch random.below(36) {
        case 14..<20: return groupCommand()
        case 20..<36: return transactionCommand()
        case 0..<4:
            let configs =
                random.below(2) == 0 ? [] : [ConfigEntry(name: "message.timestamp.type", value: "LogAppendTime")]
            return .topics(
                .create(
                    name: "topic-\(random.below(6))", id: topicID(serial), partitionCount: UInt32(random.below(4)),
                    configs: configs))
        case 4: return .topics(.delete(topic))
        case 5: return .topics(.addPartitions(topic: topic, total: UInt32(random.below(6))))
        case 6:
            let value = random.below(3) == 0 ? nil : "\(random.below(40_000))"
            return .topics(
                .configure(
                    topic: topic,
                    changes: [ConfigChange(name: "max.message.bytes", value: value.map { ByteString($0) })],
                    replacesAll: random.below(2) == 0))
        case 7:
            let owner = random.below(3) == 0 ? ConfigOwner.brokers : .group("g\(random.below(3))")
            let names = ["message.max.bytes", "consumer.session.timeout.ms"]
            let value = random.below(3) == 0 ? nil : "\(20_000 + random.below(40_000))"
            return .configuration(
                .set(
                    owner,
                    changes: [
                        ConfigChange(
                            name: ByteString(names[owner == .brokers ? 0 : 1]), value: value.map { ByteString($0) })
                    ],
                    replacesAll: random.below(2) == 0))
        case 8, 9: return .producers(.allocate(bumping: nil))
        case 10:
            let bumping = producers.isEmpty ? nil : producers[random.below(producers.count)]
            return .producers(.allocate(bumping: bumping))
        case 11, 12: return .records(.delete(key(), before: Int64(random.below(12)) - 1))
        default:
            return .producers(.allocate(bumping: nil))
        }
    }
}
