import HoldfastBytes
import HoldfastRecords
import HoldfastTestSupport
import Testing

@testable import HoldfastBroker

@Suite struct BackupTimelineTests {
    private var broker = Broker()

    private mutating func apply(_ command: Command) throws {
        let index = broker.appliedIndex + 1
        _ = try broker.apply(index: index, term: 1, timestamp: Int64(index), payload: command.encode())
    }

    private mutating func log(_ command: TimelineCommand) throws { try apply(.backups(.timeline(command))) }

    private mutating func declare(_ name: ByteString, isAutoDelete: Bool = false) throws {
        let declaration = QueueDeclaration(
            name: QueueName(host: "/", name: name), isDurable: true, isAutoDelete: isAutoDelete, arguments: [:])
        try apply(.queues(.declare(declaration, id: TopicID(high: 1, low: broker.appliedIndex + 1))))
    }

    private func base(_ first: UInt64, _ last: UInt64) -> TimelineCommand {
        let writer = WriterID(index: 1, token: 1)
        return .addBaseBackup(
            KeptBaseBackup(.init(first: first, last: last, timeMs: 0, stateLength: 1, writer: writer, counter: 1)))
    }

    @Test mutating func purgesAndDeletionsAreNotedUntilTheMarkPassesThem() throws {
        try log(.begin(TimelineID(1), token: 1, first: 1, reason: nil))
        try declare("q")
        try declare("temporary", isAutoDelete: true)
        var step = QueueUpdate.Step(queue: 0)
        step.losses.drop(1, .purged)
        try apply(.queues(.update(QueueUpdate(steps: [step]))))
        try apply(.topics(.delete(1)))
        try apply(.topics(.delete(0)))
        let name = QueueName(host: "/", name: "q").topicName
        let removals = [
            Removal(entry: 4, timeMs: 4, kind: .queuePurged, name: name),
            Removal(entry: 6, timeMs: 6, kind: .queueDeleted, name: name),
        ]
        #expect(broker.backups.timeline?.removals == removals)
        #expect(try Broker(snapshot: .joined(broker.encodeSnapshot())).backups.timeline == broker.backups.timeline)
        try log(.mark(5, timeMs: 5))
        #expect(broker.backups.timeline?.removals == [removals[1]])
    }

    @Test mutating func theBackupsOwnEntriesAreNoChanges() throws {
        try log(.begin(TimelineID(1), token: 1, first: 1, reason: nil))
        try declare("a")
        try declare("b")
        try log(.mark(2, timeMs: 2))
        #expect(broker.backups.timeline?.savedThrough == 2 && broker.backups.timeline?.lastChange(through: 4) == 3)
        try log(.mark(3, timeMs: 3))
        #expect(broker.backups.timeline?.savedThrough == 5 && broker.backups.timeline?.lastChange(through: 5) == 3)
    }

    @Test mutating func aBaseBackupNeedsItsEntriesAndTheNewestOneNeverExpires() throws {
        try log(.begin(TimelineID(1), token: 1, first: 1, reason: nil))
        for name: ByteString in ["a", "b", "c"] { try declare(name) }
        try log(.mark(4, timeMs: 4))
        for command in [base(3, 5), base(3, 3), base(2, 4), base(3, 4)] { try log(command) }
        #expect(broker.backups.timeline?.baseBackups.map(\.base.last) == [3, 4])
        #expect(broker.backups.timeline?.baseBackups.map(\.base.first) == [3, 3])
        try log(.expire(before: 100))
        #expect(broker.backups.timeline?.baseBackups.map(\.base.last) == [4])
    }

    @Test mutating func onlyLoweredLimitsAreNoted() throws {
        try log(.begin(TimelineID(1), token: 1, first: 1, reason: nil))
        try apply(.topics(.create(name: "t", id: TopicID(high: 2, low: 2), partitionCount: 1, configs: [])))
        try declare("q")
        for limit: Int32 in [7, 8, 6] {
            let change = ConfigChange(name: "retention.ms", value: "\(limit)")
            try apply(.topics(.configure(topic: 0, changes: [change], replacesAll: false)))
            let policy = Policy(
                name: "p", pattern: "", priority: 0, target: .queues, definition: ["max-length": .int32(limit)])
            try apply(.virtualHosts(.changePolicy("/", .set(policy))))
        }
        let change = ConfigChange(name: "log.retention.bytes", value: "1")
        try apply(.configuration(.set(.brokers, changes: [change], replacesAll: false)))
        let noted = broker.backups.timeline?.removals.map { "\($0.entry) \($0.name)" }
        #expect(noted == ["4 t", "5 p", "8 t", "9 p", "10 t"])
    }

    @Test mutating func onlyAShorterMaximumAgeIsNoted() throws {
        try log(.begin(TimelineID(1), token: 1, first: 1, reason: nil))
        for age: ByteString in ["7D", "1M", "48h"] {
            let policy = Policy(
                name: "p", pattern: "", priority: 0, target: .queues, definition: ["max-age": .text(age)])
            try apply(.virtualHosts(.changePolicy("/", .set(policy))))
        }
        #expect(broker.backups.timeline?.removals.map(\.entry) == [2, 4])
    }
}
