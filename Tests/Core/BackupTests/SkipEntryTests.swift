import HoldfastBroker
import HoldfastBytes
import HoldfastLogStore
import HoldfastPorts
import HoldfastRaft
import HoldfastRecords
import HoldfastSimulatedIO
import HoldfastTestCluster
import HoldfastTestSupport
import HoldfastTestTiers
import Testing

@testable import HoldfastBackup
@testable import HoldfastNode
@testable import HoldfastQueues
@testable import HoldfastReplication
@testable import HoldfastTestRigs

/// An entry cannot be applied, and a new cluster is made without it.
@Suite struct SkipEntryTests {
    private let rig: QueueRig
    private let cluster: SimulatedCluster
    private let writer: Writer
    private let key = PartitionKey(topic: 0, partition: 0)

    init() throws {
        rig = try QueueRig { $0.rewriteCheckInterval = .milliseconds(100) }
        cluster = rig.cluster
        writer = try Writer(cluster)
    }

    /// Runs `body`, and returns the first entry that the leader applies for it.
    private func entry(of body: () throws -> Void) throws -> Position {
        let replica = try rig.replica
        var applied: [Position] = []
        replica.brokerCallbacks.onApplying = { index, term, _ in applied.append(Position(index: index, term: term)) }
        defer { replica.brokerCallbacks.onApplying = nil }
        try body()
        cluster.settle()
        return try #require(applied.first)
    }

    private func propose(_ command: Command) throws {
        _ = try rig.replica.leader?.propose(command, waiter: writer, ticket: 0)
        cluster.settle()
    }

    private func produce(_ value: String, as producer: ProducerIdentity, _ sequence: Int32, attributes: Int16) throws {
        var builder = RecordBatchBuilder(
            producerId: producer.id, producerEpoch: producer.epoch, baseSequence: sequence, attributes: attributes)
        builder.append(key: nil, value: ByteSlice(utf8: value), timestamp: 1_700_000_000_000)
        _ = try rig.replica.leader?.admit(builder.finish(), to: key, mayJoin: true)
        cluster.settle()
    }

    private func transactionalProducer() throws -> ProducerIdentity {
        try propose(.transactions(.initialize(name: "payer", timeoutMilliseconds: 60_000, expected: nil)))
        return try #require(try rig.replica.broker.transaction(named: "payer")).producer
    }

    private func end(_ producer: ProducerIdentity, commits: Bool) throws {
        let end = TransactionEnd(name: "payer", producer: producer, commits: commits, next: .keep)
        _ = try rig.replica.leader?.endTransaction(end, waiter: writer, ticket: 0)
        cluster.settle()
    }

    /// Reads a copy of `disk`, by default of the leader's.
    private func image(without entries: [Position], decodes: Bool = true, from disk: SimulatedDisk? = nil) throws
        -> ClusterImage
    {
        let disk = try #require(disk ?? cluster.leader?.disk)
        return try SurvivingNode(
            disk.duplicate(seed: 1), settings: cluster.settings.log, entropy: SeededEntropy(seed: 4),
            skipping: SkipRequest(entries, decodes: decodes)
        ).image
    }

    private func refusal(of entries: Position...) -> String {
        #expect(throws: BackupError.self) { _ = try image(without: entries) }?.description ?? ""
    }

    /// Makes a new cluster from `image`. Returns the report.
    @discardableResult private func start(_ image: ClusterImage) throws -> [String] {
        try cluster.restore(image)
        for member in cluster.members { try cluster.start(member) }
        try #require(cluster.run(until: { cluster.leader != nil }))
        cluster.run(milliseconds: 3_000)
        return image.skipReport
    }

    private func read(_ topic: Writer? = nil) throws -> [String] {
        try (topic ?? writer).readAll(at: try #require(cluster.leader), cluster)
    }

    @Test(arguments: [Principal.anonymous, .user("alice")])
    func theObserverGetsEachCommandWithItsKind(author: Principal) throws {
        let replica = try rig.replica
        var calls: [String] = []
        replica.brokerCallbacks.onApplying = {
            calls.append($0 == 0 ? "done" : "\($0):\($1) \(Command.name(ofKind: $2))")
        }
        let (index, term) = (replica.log.lastIndex + 1, replica.log.lastTerm)
        _ = replica.leader?.propose(.topics(.addPartitions(topic: 0, total: 2)), by: author, waiter: writer, ticket: 0)
        cluster.settle()
        #expect(calls.prefix(2) == ["\(index):\(term) topics.addPartitions", "done"])
    }

    @Test(.slow) func anEntryThatStopsTheNodesIsNamedAndLeftOut() throws {
        try writer.produce(["before"])
        let leader = try #require(cluster.leader)
        var step = QueueUpdate.Step(queue: 0)
        step.marks = QueueState.Marks(rawValue: 4)  // An update must not make a queue internal.
        let bad = try entry { try propose(.queues(.update(QueueUpdate(steps: [step])))) }
        let words = leader.fault?.description ?? ""
        #expect(words.hasPrefix("log entry \(bad.index) (term \(bad.term), kind records.queueUpdate) cannot be"))
        #expect(words.hasSuffix("skip-entry', and use --entry \(bad.text)"))
        let error = #expect(throws: NodeError.self) { _ = try image(without: [], from: leader.disk) }
        #expect(error?.description == words)

        let report = try start(try image(without: [bad], from: leader.disk))
        #expect(report.contains { $0.hasPrefix("lost: the unknown contents of entry \(bad.index).") })
        try writer.produce(["after"])
        cluster.run(milliseconds: 500)
        for member in cluster.members { #expect(try writer.readAll(at: member, cluster) == ["before", "after"]) }
    }

    @Test(.slow, arguments: [true, false]) func laterRecordsKeepTheirOffsetsAndSequences(decodes: Bool) throws {
        let producer = ProducerIdentity(id: 0, epoch: 0)
        let entries = try (Int32(0)..<3).map { sequence in
            try entry { try produce("\(sequence)", as: producer, sequence, attributes: 0) }
        }
        let report = try start(try image(without: [entries[1]], decodes: decodes))
        let heading = "left out: entry \(entries[1].index) (term \(entries[1].term), kind records.produce)"
        #expect(report.prefix(2) == [heading, "lost: offset 1 of topic t, partition 0"])
        try writer.produce(["new"])
        #expect(try read() == ["0", "2", "new"])
        #expect(writer.endOffset(at: try #require(cluster.leader)) == 4)
    }

    /// A group may have committed an offset after the lost record, and would miss a new record there.
    @Test func theOffsetsOfTheLastRecordsAreNotUsedAgain() throws {
        let bad = try entry { try writer.produce("lost") }
        let state = try image(without: [bad]).state
        let end = state.partition(key)?.endOffset
        #expect(end == 1)
    }

    @Test(.slow) func laterAcksSettleTheirOwnMessagesAndALostAckDeliversAgain() throws {
        try rig.declare("jobs")
        try rig.publish(["ack is lost"], to: "jobs")
        let publish = try entry { try rig.publish(["lost"], to: "jobs") }
        try rig.publish(["acked", "ready"], to: "jobs")
        let deliveries = try (0..<3).map { _ in try rig.get("jobs") }
        cluster.run(milliseconds: 100)
        let ack = try entry { try rig.settle([deliveries[0]], .ack) }
        try rig.settle([deliveries[2]], .ack)
        #expect(try start(try image(without: [publish, ack])).contains("lost: offset 1 of queue jobs"))
        #expect(try rig.drain("jobs") == ["ack is lost", "ready"])
    }

    @Test(.slow) func aPlaceholderKeepsTheNumbersOfLaterTopics() throws {
        var writers: [Writer] = []
        let creation = try entry { writers.append(try Writer(cluster, topic: "bad")) }
        writers.append(try Writer(cluster, topic: "later"))
        try writers[0].produce(["of bad"])
        try writers[1].produce(["of later"])
        try start(try image(without: [creation]))
        let names = try (0..<3).map { try rig.replica.broker.topic(number: $0)?.name }
        #expect(names == ["t", "skipped-\(creation.index)", "later"])
        #expect(try writers.map { try read($0) } == [["of bad"], ["of later"]])
    }

    @Test(.slow) func lostMessagesDoNotCountForALengthLimit() throws {
        try rig.declare("jobs", ["x-max-length": .int32(4)])
        try rig.publish(["a", "b"], to: "jobs")
        let publish = try entry { try rig.publish(["lost", "lost, too"], to: "jobs") }
        try start(try image(without: [publish]))
        try rig.publish(["c", "d"], to: "jobs")
        #expect(try rig.drain("jobs") == ["a", "b", "c", "d"])
    }

    private func declaration(in host: ByteString = "/") -> Command {
        let name = QueueName(host: host, name: "jobs")
        let queue = QueueDeclaration(name: name, isDurable: true, isAutoDelete: false, arguments: [:])
        return .queues(.declare(queue, id: TopicID(high: 77, low: 77)))
    }

    @Test func thePendingListOfAPlaceholderKeepsItsNumber() throws {
        let creation = try entry { try propose(declaration()) }
        let list = try entry { try propose(.queues(.declareInternal(PendingLists.name(for: 1)))) }
        _ = try Writer(cluster, topic: "later")
        #expect(refusal(of: creation).hasSuffix("--entry \(creation.text),\(list.text)"))
        let number = try image(without: [creation, list]).state.topicNumber(named: "later")
        #expect(number == 3)
    }

    @Test func aRefusedDeclarationGetsNoPlaceholder() throws {
        try propose(.virtualHosts(.adopt(["/", "old"])))
        let refused = try entry {
            _ = try rig.replica.leader?.propose(.virtualHosts(.beginDeletion("old")), waiter: writer, ticket: 0)
            try propose(declaration(in: "old"))
        }
        _ = try Writer(cluster, topic: "later")
        let skipped = Position(index: refused.index + 1, term: refused.term)
        let number = try image(without: [skipped]).state.topicNumber(named: "later")
        #expect(number == 1)
    }

    @Test(.slow) func aRunningImportDoesNotRepeatItsSkippedStep() throws {
        // The disk of a node at the moment at which that node would crash.
        var crash: (entry: Position, disk: SimulatedDisk)?
        for member in cluster.members {
            let replica = try #require(member.node?.replica)
            replica.brokerCallbacks.onApplying = { [unowned replica, disk = member.disk] index, term, kind in
                guard crash == nil, Command.name(ofKind: kind) == "queues.declare", replica.raft.flushedIndex >= index
                else { return }
                crash = (Position(index: index, term: term), disk.duplicate(seed: 2))
            }
        }
        let plan = ImportPlan(try rig.manager, queueCount: 0)
        _ = try plan.add(QueueDeclaration(name: rig.name("bad"), isDurable: true, isAutoDelete: false, arguments: [:]))
        try rig.ask { plan.commit($1) }
        try #require(cluster.run(until: { crash != nil }))
        let (step, disk) = try #require(crash)
        try start(try image(without: [step], from: disk))
        let failure = try rig.replica.broker.lastImport.failure
        #expect(try !rig.exists("bad"))
        #expect(failure == "entry \(step.index) was left out")
    }

    @Test(.slow) func aTopicThatIsCreatedAgainDependsOnItsDeletion() throws {
        let deletion = try entry { try propose(.topics(.delete(0))) }
        let creation = try entry { try writer.createTopic() }
        try writer.produce(["of the new t"])
        #expect(refusal(of: deletion).hasSuffix("--entry \(deletion.text),\(creation.text)"))
        try start(try image(without: [deletion, creation]))
        #expect(try read() == ["of the new t"])
    }

    @Test func aLaterCommitDependsOnAnAbort() throws {
        let producer = try transactionalProducer()
        try produce("aborted", as: producer, 0, attributes: RecordBatch.transactionalBit)
        let abort = try entry { try end(producer, commits: false) }
        try produce("committed", as: producer, 1, attributes: RecordBatch.transactionalBit)
        let commit = try entry { try end(producer, commits: true) }
        #expect(refusal(of: abort).hasSuffix("--entry \(abort.text),\(commit.text)"))
        let partition = try #require(try image(without: [abort, commit]).state.partition(key))
        let offsets = [partition.lastStableOffset, partition.endOffset]
        #expect(offsets == [0, 4])
    }

    @Test func producersKeepTheirIDsWithoutTheStartOfTheirSeries() throws {
        var producer: ProducerIdentity?
        let series = try entry { producer = try transactionalProducer() }
        #expect(try image(without: [series]).state.transaction(named: "payer")?.producer == producer)
    }

    @Test(.slow) func recordsThatWouldBeRefusedAreDependents() throws {
        try propose(.producers(.allocate(bumping: nil)))  // The term's first id takes two entries.
        var producers: [ProducerIdentity] = []
        let start = try entry { producers.append(try transactionalProducer()) }
        let records = try entry { try produce("open", as: producers[0], 0, attributes: RecordBatch.transactionalBit) }
        try writer.produce(["of another client"])
        #expect(refusal(of: start).hasSuffix("--entry \(start.text),\(records.text)"))
        try self.start(try image(without: [start, records]))
        #expect(try read() == ["of another client"])
    }

    @Test(.slow) func aSkippedMoveLosesNothing() throws {
        let moveKind = (UInt8.min...UInt8.max).first { Command.name(ofKind: $0) == "records.replacement" }
        // The disk of a node at the moment at which that node would crash.
        var crash: (entry: Position, disk: SimulatedDisk)?
        for member in cluster.members {
            let replica = try #require(member.node?.replica)
            replica.brokerCallbacks.onApplying = { [unowned replica, disk = member.disk] index, term, kind in
                guard crash == nil, kind == moveKind, replica.raft.flushedIndex >= index else { return }
                crash = (Position(index: index, term: term), disk.duplicate(seed: 2))
            }
        }
        for queue in ["jobs", "other"] as [ByteString] { try rig.declare(queue) }
        try rig.publish(["first", "second"], to: "jobs")
        for _ in 0..<4 { try rig.publish([String(repeating: "x", count: 40_000)], to: "other") }
        _ = try rig.drain("other")
        try #require(cluster.run(until: { crash != nil }))
        let (move, disk) = try #require(crash)
        let report = try start(try image(without: [move], from: disk))
        #expect(!report.contains { $0.hasPrefix("lost") })
        #expect(try rig.drain("jobs") == ["first", "second"])
    }

    @Test func onlyUnappliedCommandsOfThisLogAreLeftOut() throws {
        let old = try entry { try writer.produce("in the snapshot") }
        let replica = try rig.replica
        replica.snapshots.take()
        cluster.settle()
        let new = try entry { try writer.produce("later") }
        #expect(refusal(of: old).contains("has it in a snapshot"))
        #expect(refusal(of: Position(index: new.index, term: new.term + 1)).contains("has no entry"))
        #expect(refusal(of: Position(index: new.index + 100, term: new.term)).contains("has no entry"))
    }

    @Test(arguments: [EntryKind.configuration, .noop]) func onlyCommandsAreLeftOut(kind: EntryKind) {
        let entry = LogEntry.make(after: 0, index: 7, term: 1, kind: kind, timestamp: 0, payload: [])
        let request = SkipRequest([Position(index: 7, term: 1)])
        let error = #expect(throws: BackupError.self) { try request.command(of: SalvagedEntry(entry, isIntact: true)) }
        #expect(error?.description.hasSuffix("only commands can be left out") == true)
    }
}
