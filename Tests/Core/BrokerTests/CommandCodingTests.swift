import HoldfastBytes
import HoldfastRecords
import HoldfastTestSupport
import HoldfastTestTiers
import Testing

@testable import HoldfastBroker

struct CommandCodingTests {
    private let commands: [Command] = [
        .topics(.create(name: "a.b-c_1", id: TopicID(high: 1, low: .max), partitionCount: 3, configs: [])),
        .topics(
            .create(
                name: "é", id: .zero, partitionCount: .max,
                configs: [
                    ConfigEntry(name: "x", value: ""),
                    ConfigEntry(name: "", value: ByteString(String(repeating: "v", count: 70_000))),
                ])),
        .topics(.delete(7)),
        .topics(.addPartitions(topic: 7, total: 12)),
        .topics(.addSources(topic: 0, names: ["b", "a"])),
        .topics(
            .configure(
                topic: 1, changes: [ConfigChange(name: "a", value: nil), ConfigChange(name: "b", value: "c")],
                replacesAll: true)),
        .topics(.configure(topic: 1, changes: [], replacesAll: false)),
        .configuration(.set(.brokers, changes: [ConfigChange(name: "a", value: "b")], replacesAll: true)),
        .configuration(.set(.group("é"), changes: [ConfigChange(name: "a", value: nil)], replacesAll: false)),
        .producers(.allocate(bumping: nil)),
        .producers(.startSeries(random: .max)),
        .producers(.retire),
        .producers(.allocate(bumping: ProducerIdentity(id: 9, epoch: 4))),
        .records(.produce(ProduceTable(items: []))),
        .records(
            .produce(
                ProduceTable(items: [
                    ProduceItem(
                        key: PartitionKey(topic: 1, partition: 2), baseOffset: 3, recordCount: 4, position: 121,
                        length: 61,
                        maxTimestamp: -5),
                    ProduceItem(
                        key: PartitionKey(topic: 6, partition: 7), baseOffset: 8, recordCount: 9, position: 182,
                        length: 99,
                        maxTimestamp: 10, producerId: 11, producerEpoch: 12, baseSequence: 13, flags: 3,
                        headerChecksum: 14),
                ]))),
        .records(.delete(PartitionKey(topic: 1, partition: 0), before: -1)),
        .groups(.store(GroupGeneration(group: "g"))),
        .groups(
            .store(
                GroupGeneration(
                    group: "é", number: -7, protocolType: "consumer", protocolName: "range", leader: "m",
                    members: [
                        GroupMember(
                            id: "m", instance: "i", clientID: "c", clientHost: "/h", rebalanceTimeoutMilliseconds: -1,
                            sessionTimeoutMilliseconds: 6_000, subscription: ByteSlice([1, 2]), assignment: .empty)
                    ]))),
        .groups(
            .change(
                ConsumerMembershipChange(
                    group: "é", epoch: 3, assignor: "uniform",
                    changed: [
                        ConsumerMember(
                            id: "m", instance: "i", rack: "r", clientID: "c", clientHost: "/h",
                            rebalanceTimeoutMilliseconds: 1, topics: ["t", "u"], pattern: "v.*", assignor: "range",
                            epoch: -2, previousEpoch: 1),
                        ConsumerMember(
                            id: "n", instance: nil, rack: nil, clientID: "c", clientHost: "/h",
                            rebalanceTimeoutMilliseconds: 1, topics: [], assignor: nil),
                    ], removed: ["o", ""]))),
        .groups(.change(ConsumerMembershipChange(group: "é", to: ofBothProtocols))),
        .groups(.change(ConsumerMembershipChange(group: "é", to: withAssignmentEpochs))),
        .queues(.update(withPriorities)),
        .transactions(
            .end(
                TransactionEnd(name: "é", producer: ProducerIdentity(id: 9, epoch: 4), commits: false, next: .bump))),
        .offsets(
            .commit(
                group: "g",
                offsets: [
                    CommittedOffset(
                        key: PartitionKey(topic: 1, partition: 2), offset: 3, leaderEpoch: -1, metadata: "note")
                ])),
        .groups(.delete("g")),
        .clock(.confirm(5)),
        .offsets(.delete(group: "g", keys: [PartitionKey(topic: 1, partition: 2)])),
        .offsets(.expire(before: -1)),
        .offsets(
            .pass(group: "g", gaps: [OffsetGap(key: PartitionKey(topic: 1, partition: 2), end: 3, isSkipped: true)])),
        .rateQuotas(
            .set(
                RateQuotaEntity(user: .standard, client: .named("é")),
                changes: [
                    RateQuotaChange(kind: .producerByteRate, bits: .max),
                    RateQuotaChange(kind: .requestPercentage, bits: nil),
                ])),
        .rateQuotas(.set(RateQuotaEntity(user: nil, client: .standard), changes: [])),
        .access(
            .add([
                AclBinding(
                    resource: AclResource(type: .transactionalID, name: "é", isPrefix: true),
                    rule: AclRule(principal: .everyone, host: "*", operation: .idempotentWrite, isDenial: true))
            ])),
        .access(.remove([])),
        .access(
            .setCredential(
                user: "é", .sha512,
                ScramCredential(
                    salt: ByteSlice([1]), iterations: 4096, storedKey: ByteSlice([2, 3]), serverKey: .empty))),
        .access(.setCredential(user: "", .sha256, nil)),
        .transactions(.initialize(name: "é", timeoutMilliseconds: -1, expected: nil)),
        .transactions(.initialize(name: "t", timeoutMilliseconds: 1, expected: ProducerIdentity(id: 9, epoch: 4))),
        .transactions(
            .add(
                name: "t", producer: ProducerIdentity(id: 9, epoch: 4),
                partitions: [PartitionKey(topic: 1, partition: 2), PartitionKey(topic: 1, partition: 3)], group: nil)),
        .transactions(.add(name: "t", producer: ProducerIdentity(id: 9, epoch: 4), partitions: [], group: "g")),
        .transactions(
            .addOffsets(
                name: "t", producer: ProducerIdentity(id: 9, epoch: 4), group: "g",
                offsets: [CommittedOffset(key: PartitionKey(topic: 1, partition: 2), offset: 5, metadata: "n")])),
        .transactions(
            .end(
                TransactionEnd(name: "t", producer: ProducerIdentity(id: 9, epoch: 4), commits: true, next: .keep))),
        .transactions(
            .end(
                TransactionEnd(
                    name: "t", producer: ProducerIdentity(id: 9, epoch: 4), commits: false,
                    next: .initialize(timeoutMilliseconds: 5, expected: ProducerIdentity(id: 9, epoch: 4))))),
        .transactions(.end(Self.markedEnd)),
        .transactions(.expire(before: 7)),
        .transactions(.evict(names: ["a", "b"], keeping: 9)),
        .transactions(.restore(name: "a")),
        .producers(.evict(owner: .user("u"), before: 6, in: .all)),
        .producers(.expire(before: 8)),
        .queues(
            .declare(
                QueueDeclaration(name: Self.name, isDurable: true, isAutoDelete: false, arguments: ["x": .int32(1)]),
                id: TopicID(high: 1, low: 2))),
        .queues(.update(Self.delivery)),
        .routing(
            .declare(
                ExchangeDeclaration(
                    name: Self.name, type: .headers, isDurable: false, isAutoDelete: true, isInternal: true,
                    arguments: ["alternate-exchange": .text("a")]))),
        .routing(.delete(Self.name, ifUnused: true)),
        .routing(.bind(source: Self.name, Binding(key: "k.#", destination: .queue(7), arguments: ["a": .void]))),
        .routing(.unbind(source: Self.name, Binding(key: "", destination: .exchange("e"), arguments: [:]))),
        .queues(
            .declareExclusive(
                QueueDeclaration(name: Self.name, isDurable: false, isAutoDelete: true, arguments: [:]), .max)),
        .queues(.update(withSessions)),
        .queues(.update(withSharedBatches)),
        .virtualHosts(.set("shop", VirtualHost.Options())), .virtualHosts(.adopt(["/", "é"])),
        .virtualHosts(.beginDeletion("shop")), .virtualHosts(.endDeletion("shop")),
        .virtualHosts(.changePolicy("shop", .delete("p"))),
        .virtualHosts(
            .changePolicy(
                "shop",
                .set(
                    Policy(name: "p", pattern: "^a", priority: -1, target: .queues, definition: ["expires": .int64(5)]))
            )),
        .virtualHosts(.mute("shop", MutedName("e", isExchange: true), isMuted: true)),
        .accounts(
            .set(
                user: "ann", tags: ["monitoring"], salt: ByteSlice(utf8: "salt"),
                hash: PasswordHash(.sha256, bytes: ByteSlice([UInt8](repeating: 7, count: 36))))),
        .accounts(.delete(user: "ann")), .accounts(.completeCredentials(user: "ann", [])),
        .accounts(
            .setPermission(VirtualHostPermission(user: "ann", host: "shop", configure: "^a", write: ".*", read: ""))),
        .accounts(.deletePermission(user: "ann", host: "shop")),
        .imports(.begin(number: 1, steps: 2, plan: ByteSlice(utf8: "plan"))),
        .imports(.advance(steps: 1, bytes: 2, failures: ["no"])), .imports(.setPolicies("shop", [])),
        .records(.expireIDs(ids.stamp)), .records(.expire(PartitionKey(topic: 1, partition: 0), before: 2)),
        .records(.produce(ProduceTable(items: [], ids: ids))),
        .queues(.declareInternal("é")),
        .queues(.update(withAttempts)),
        .groups(.lock(group: "é", client: "c", taken: [PartitionKey(queue: 1)], released: [PartitionKey(queue: 2)])),
        .access(.setAccessKey(user: "é", secret: ByteSlice([1, 2]))),
        .access(.setAccessKey(user: "", secret: nil)), .access(.endLogins(user: "é")),
        .access(.setSealedKey(user: "s", secret: ByteSlice([3, 4]), version: nil)),
        .access(.setSealedKey(user: "s", secret: ByteSlice([5]), version: 7)),
        .access(.endSession(user: "é", expiry: 9)), .offsets(.evict(owner: .anonymous, before: 1, in: .all)),
        .groups(.begin(group: "é", starts: [GroupStart(key: PartitionKey(queue: 1), offset: 2, partitionCount: 3)])),
        .records(.checkpointImport([ImportCheckpoint(key: PartitionKey(queue: 1), verifiedEnd: 2, sourceEpoch: 3)])),
        .accounts(.set(user: "é", tags: ["t"], salt: ByteSlice([1]), hash: .init(.sha512, bytes: ByteSlice([2])))),
        .accounts(.delete(user: "u")), .accounts(.completeCredentials(user: "u", [.pending(salt: ByteSlice([1]))])),
        .accounts(.setPermission(VirtualHostPermission(user: "u", host: "/", configure: "c", write: "w", read: ""))),
        .accounts(.deletePermission(user: "u", host: "/")), .imports(.begin(number: 1, steps: 2, plan: ByteSlice([3]))),
        .imports(.advance(steps: 1, bytes: 2, failures: ["f"])), .imports(.setPolicies("/", [])),
        .accounts(.setGroups(user: "oauth:é", UserGroups(["a", "b"]))),
        .subscriptions(.start(group: "é", topic: 1, .rocketMQ, offsets: [2, nil], resets: true)),
        .subscriptions(.delete(group: "g", topics: [1, 2])), .queues(.update(withSubscriptions)),
        .topics(.create(name: "auto", id: TopicID(high: 2, low: 2), partitionCount: 1, configs: [], isAutomatic: true)),
        .queues(
            .declare(
                QueueDeclaration(
                    name: QueueName(host: "/", name: "owned"), isDurable: true, isAutoDelete: false,
                    arguments: ["x-dedup-window-ms": .int32(9)], owner: "ann"), id: TopicID(high: 3, low: 3))),
        .backups(.recordBackup(CompletedBackup(cluster: "c", startedAt: 1))), .backups(.endRestore(topic: 1)),
        .backups(.saveRestore(RestoreProgress(topic: 0, source: 2))), .backups(.resumeExpiry),
        .backups(.timeline(.begin(TimelineID(1), token: 2, first: 3, reason: .clone))),
        .backups(.timeline(.addWriter(token: 4))), .backups(.timeline(.mark(6, timeMs: 5))),
        .backups(.timeline(.addBaseBackup(KeptBaseBackup(base, madeAtMs: 9, format: 10)))),
        .backups(.timeline(.skip(first: 11))),
        .backups(.timeline(.expire(before: 2))),
        .records(.addRemoteSegment(PartitionKey(topic: 1, partition: 2), segment, generation: 3)),
        .backups(.timeline(.releaseRemoteSegments(through: 12))),
    ]

    private static let segment = RemoteSegment(
        id: RemoteSegmentID(timeline: TimelineID(1), writer: base.writer, counter: 2), baseOffset: 3, endOffset: 4,
        maxTimestamp: 5,
        storedIndex: 6, batchLength: 70, indexLength: 80, indexChecksum: 9)

    private static let base = BaseBackup(
        first: 3, last: 4, timeMs: 5, stateLength: 6, writer: WriterID(index: 7, token: 8), counter: 9)

    private func commands(of level: ClusterLevel) -> [Command] {
        commands.filter { $0.refusal(at: level) == nil }.map { $0.with(level) }
    }

    @Test(arguments: FormatFiles.levels) func commandsKeepTheirLayout(_ level: ClusterLevel) throws {
        let present = commands(of: level).map { $0.encode(at: level) }
        let samples = try FormatFiles.samples("commands", at: level, present: present)
        for golden in samples {
            #expect(try Command.decode(golden).encode(at: level) == golden && present.contains(golden))
        }
        #expect(Set(present.map { $0[0] }) == Set(samples.map { $0[0] }), "a kind has no sample; see Formats.md")
    }

    @Test(arguments: FormatFiles.levels) func snapshotsKeepTheirLayout(_ level: ClusterLevel) throws {
        var broker = Broker()
        broker.level = level
        for (index, command) in zip(UInt64(1)..., commands(of: level)) {
            _ = try broker.apply(index: index, term: 1, timestamp: 5, payload: command.encode(at: level))
        }
        let present = ByteSlice.joined(broker.encodeSnapshot())
        for golden in try FormatFiles.samples("snapshot", at: level, present: [present]) {
            #expect(ByteSlice.joined(try Broker(snapshot: golden).encodeSnapshot()) == golden)
        }
    }

    @Test func aSnapshotOfAnotherRevisionIsRefused() {
        var broker = Broker()
        broker.level = ClusterLevel(ClusterLevel.highest.number, revision: ClusterLevel.highest.revision + 1)
        #expect(throws: DecodeError.badValue("cluster level, for this program,", Int64(broker.level.rawValue))) {
            try Broker(snapshot: .joined(broker.encodeSnapshot()))
        }
    }

    /// Such commands have the number of level 1, so only the state, or a failed decoding, tells them apart.
    @Test func theCommandsOfAMigratedLogAreDecodedWithoutTheLaterFields() throws {
        var shorter = 0
        for command in commands(of: .first) {
            let old = command.with(.migrated).encode(at: .migrated)
            let decoded = try Command.decodeWithAuthor(old, isMigrated: true).command
            #expect(decoded.encode(at: .migrated) == old)
            guard old != command.encode(at: .first) else { continue }
            shorter += 1
            #expect(throws: DecodeError.self) { try Command.decode(old) }
            #expect(try Command.decode(stored: old) == decoded)
            // A damaged log may have lost the entry that sets either level.
            #expect(try Command.decode(stored: command.encode(at: .first), expectsMigrated: true).command == command)
        }
        #expect(shorter >= 3)
    }

    private static let withSubscriptions: QueueUpdate = {
        var step = SubscriptionStep(subscription: 1, partition: 2, next: 3)
        var attempt = Attempt(4..<6, count: 7, due: 8)
        (attempt.token, attempt.mark, step.passed, step.moves) = (9, .postponed, 3..<6, delivery.steps[0].moves)
        step.attempts.set(attempt)
        step.settled.insert(1..<2)
        var update = QueueUpdate(steps: [])
        update.subscriptions = [step]
        return update
    }()

    @Test(arguments: [
        OperationOutcome.Kind.needsCopies(3), .commitNeedsCopies(3, unrouted: [1], progress: 2), .partlyRefused,
    ])
    func rareOutcomesAreDecoded(_ kind: OperationOutcome.Kind) throws {
        var update = QueueUpdate(steps: [])
        update.sessions = [SessionChange(1, .progress(4, [OperationOutcome(4, kind)]))]
        #expect(try Command.decode(Command.queues(.update(update)).encode()) == .queues(.update(update)))
    }

    private static let withSessions: QueueUpdate = {
        let kinds: [OperationOutcome.Kind] = [
            .unrouted, .refused, .failed(QueueRefusal(.locked, "é")), .committed(unrouted: [1]),
            .removed(QueueRemoval(2, messages: 3)),
        ]
        let changes: [SessionChange.Kind] = [
            .open(node: 1), .claim, .progress(9, zip(4..., kinds).map(OperationOutcome.init)), .forget(through: 5),
            .end,
        ]
        var update = QueueUpdate(steps: [])
        update.sessions = changes.map { SessionChange(7, $0) }
        update.table.ids = ids
        return update
    }()

    private static let ids = LoggedIDs(
        stamp: DedupStamp(key: SipHash(low: 1, high: .max), clock: 2, time: 11, limit: 3),
        groups: [
            LoggedIDs.Group(
                key: PartitionKey(topic: 4, partition: 5), producer: 6, baseOffset: 7,
                originals: [RecordID(IDDigest(low: 8, high: .max), position: 9)], duplicateCount: 1, gaps: [10]),
            LoggedIDs.Group(
                key: PartitionKey(topic: 4, partition: 5),
                originals: [RecordID(IDDigest(low: 1, high: 2), time: IDTime(acknowledgedAt: 3), position: 4)],
                hasTimes: true),
        ])

    private static let withAssignmentEpochs: ConsumerMembership = {
        var membership = ofBothProtocols
        membership[0].assignmentEpochs = [AssignmentEpoch(key: PartitionKey(topic: 1, partition: 2), epoch: 3)]
        return membership
    }()

    private static let withPriorities: QueueUpdate = {
        var step = QueueUpdate.Step(queue: 3)
        step.priorities = PriorityIndex()
        step.priorities?.extend(to: 9)
        step.priorities?.read(0..<2, priority: 3)
        return QueueUpdate(steps: [step])
    }()

    private static let withAttempts: QueueUpdate = {
        var update = withPriorities
        update.steps[0].attempts.set(Attempt(1..<4, count: 2, due: 9))
        update.steps[0].attempts.set(Attempt(4..<5, count: .max))
        return update
    }()

    private static let name = QueueName(host: "é", name: ByteString([0xff, 0]))

    private static let delivery: QueueUpdate = {
        var step = QueueUpdate.Step(queue: 3)
        step.settled.insert(4..<9)
        step.moves = [QueueUpdate.Move(targets: [5, 6])]
        step.moves[0].offsets.insert(11..<12)
        step.deliveredLimit = 27
        step.marks = [.wasConsumed, .hasExpiry]
        var delivery = QueueUpdate(steps: [step])
        delivery.table.items = [
            ProduceItem(
                key: PartitionKey(queue: 5), baseOffset: 1, recordCount: 2, position: 0, length: 90, maxTimestamp: 8,
                flags: ProduceItem.logAppendTimeFlag)
        ]
        delivery.table.assignPositions(after: delivery.tail.count)
        return delivery
    }()

    /// Queues 5 and 6 share one batch. Queue 5 also has a batch of its own.
    private static let withSharedBatches: QueueUpdate = {
        var update = delivery
        for queue in [5, 6] as [UInt32] {
            update.table.items.append(
                ProduceItem(
                    key: PartitionKey(queue: queue), baseOffset: 3, recordCount: 1, position: 0, length: 80,
                    maxTimestamp: 8, flags: ProduceItem.logAppendTimeFlag | ProduceItem.sharedFlag))
        }
        update.table.assignPositions(after: update.tail.count)
        return update
    }()

    @Test func theRowsOfASharedBatchMustAgree() {
        let changes: [(inout ProduceItem) -> Void] = [
            { $0.position += 1 }, { $0.length += 1 }, { $0.recordCount += 1 },
        ]
        for change in changes {
            var update = Self.withSharedBatches
            change(&update.table.items[2])
            #expect(throws: DecodeError.self) { try Command.decode(update.encode()) }
        }
    }

    private static let markedEnd: TransactionEnd = {
        var end = TransactionEnd(name: "t", producer: ProducerIdentity(id: 9, epoch: 4), commits: false, next: .bump)
        var item = ProduceItem(
            key: PartitionKey(topic: 1, partition: 2), baseOffset: 3, recordCount: 1, position: 0, length: 78,
            maxTimestamp: 5, producerId: 9, producerEpoch: 4, flags: 12)
        end.table.items = [item]
        item.position = UInt32(end.encode().count)
        end.table.items = [item]
        return end
    }()

    @Test func everyKindRoundTrips() throws {
        for command in commands { #expect(try Command.decode(command.encode()) == command) }
    }

    @Test(.slow) func everyTruncationThrows() {
        for command in commands {
            let bytes = command.encode()
            for count in 0..<min(bytes.count, 600) {
                #expect(throws: DecodeError.self) { try Command.decode(bytes.slice(0, count)) }
            }
        }
    }

    @Test func trailingBytesThrowExceptAfterATable() throws {
        for command in commands {
            let bytes = ByteSlice.joined([command.encode(), ByteSlice([0])])
            if command.hasBatches {
                #expect(try Command.decode(bytes) == command)
                #expect(try ProduceTable.prefixLength(of: bytes) == bytes.count - 1)
            } else {
                #expect(throws: DecodeError.self) { try Command.decode(bytes) }
                #expect(try ProduceTable.prefixLength(of: bytes) == nil)
            }
        }
    }

    @Test func onlyACommandWithoutBatchesHasAnAuthor() throws {
        let decoded = try Command.decodeWithAuthor(commands[0].encode(by: .user("é")))
        #expect(decoded.command == commands[0] && decoded.author == .user("é"))
        let produce = Command.records(.produce(ProduceTable(items: [])))
        #expect(throws: DecodeError.self) { try Command.decode(produce.encode(by: .user("é"))) }
    }

    @Test func unknownKindOrVersionThrows() {
        let withTable: [ProduceTable.Kind] = [.produce, .transactionEnd, .replacement]
        let kinds = Set(
            commands.map { $0.encode()[0] } + withTable.map(\.rawValue) + [Command.Kind.author.rawValue])
        for kind in 0...UInt8.max {
            let known = kinds.contains(kind)
            let error = #expect(throws: DecodeError.self) { try Command.decode(ByteSlice([kind, known ? 9 : 1])) }
            #expect(error == .badValue(known ? "command version" : "command kind", known ? 9 : Int64(kind)))
        }
    }

    /// A wrong count must not lead to a large allocation either.
    @Test func damagedCommandsNeverTrap() {
        var random = SplitMix64(seed: 3)
        var refused = 0
        for round in 0..<6_000 {
            var bytes = commands[round % commands.count].encode().array.prefix(200).map { $0 }
            for _ in 0...random.below(3) {
                bytes[random.below(bytes.count)] =
                    random.below(3) == 0 ? 0xff : UInt8(truncatingIfNeeded: random.next())
            }
            do {
                _ = try Command.decode(ByteSlice(bytes))
            } catch {
                refused += 1
            }
        }
        #expect(refused > 2_000)
    }

    @Test func tablesThatContradictThemselvesThrow() {
        let item = ProduceItem(
            key: PartitionKey(topic: 0, partition: 0), baseOffset: 0, recordCount: 1, position: 66, length: 61,
            maxTimestamp: 0)
        let changes: [(inout ProduceItem) -> Void] = [
            { $0.recordCount = 0 }, { $0.baseOffset = -1 }, { $0.baseOffset = .max }, { $0.position = 65 },
            { $0.position = 67 }, { $0.length = 0 }, { $0.producerId = 1 }, { $0.flags = ProduceItem.markerFlag },
            {
                $0.producerId = 1
                $0.producerEpoch = 0
            },
            {
                $0.producerId = 1
                $0.producerEpoch = 0
                $0.baseSequence = 0
                $0.recordCount = .max
            },
        ]
        #expect(throws: Never.self) { try Command.decode(ProduceTable(items: [item]).encode()) }
        for change in changes {
            var changed = item
            change(&changed)
            #expect(throws: DecodeError.self) { try Command.decode(ProduceTable(items: [changed]).encode()) }
        }
    }

    @Test func undecodableEntryIsAFaultAndChangesNothing() throws {
        var broker = Broker()
        let before = broker.digest()
        let error = #expect(throws: ApplyError.self) {
            try broker.apply(index: 1, term: 1, timestamp: 5, payload: ByteSlice([99, 1]))
        }
        #expect(error == .undecodable(index: 1, .badValue("command kind", 99)))
        #expect(broker.digest() == before)
        _ = try broker.apply(index: 4, term: 1, timestamp: 5, payload: Command.topics(.delete(0)).encode())
        let late = #expect(throws: ApplyError.self) {
            try broker.apply(index: 4, term: 1, timestamp: 5, payload: Command.topics(.delete(0)).encode())
        }
        #expect(late == .outOfOrder(index: 4, applied: 4))
    }
}

extension Command {
    fileprivate var hasBatches: Bool {
        switch self {
        case .records(.produce), .transactions(.end), .queues(.update): true
        default: false
        }
    }
}

extension Command {
    /// The command with its table, if it has one, laid out for `level`.
    fileprivate func with(_ level: ClusterLevel) -> Command {
        switch self {
        case .records(.produce(var table)):
            table.level = level
            return .records(.produce(table))
        case .records(.replace(let old)):
            return .records(.replace(Replacement(parts: old.parts, rows: old.table.items, at: level)))
        case .queues(.update(var update)):
            update.table.level = level
            update.table.assignPositions(after: update.tail.count)
            return .queues(.update(update))
        case .transactions(.end(var end)):
            end.table.level = level
            end.table.assignPositions(after: end.encode().count - end.table.prefixLength)
            return .transactions(.end(end))
        default: return self
        }
    }
}
