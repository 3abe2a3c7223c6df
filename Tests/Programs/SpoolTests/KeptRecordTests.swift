import HoldfastAccess
import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastKafkaGateway
import HoldfastNode
import HoldfastRecords
import HoldfastReports
import HoldfastTestTiers
import Testing

@testable import HoldfastSimulator
@testable import HoldfastSpool
@testable import HoldfastSpoolSimulator

/// A spool keeps delivered records while their commit may lack its `min.insync.replicas`.
struct KeptRecordTests {
    /// A spool beside three nodes without faults. It has the topics "spooled" and "narrow".
    private final class Rig: BlockingClient {
        let run: SpoolRun
        private let body: (Rig) throws -> Void

        private init(checksPermissions: Bool, _ body: @escaping (Rig) throws -> Void) {
            var plan = SimulationPlan(seed: 1, fixing: SimulationPlan.quiet)
            if checksPermissions {
                (plan.gateways.access.isEnforced, plan.gateways.access.allowsWithoutACL) = (true, true)
            }
            (run, self.body) = (SpoolRun(plan: plan), body)
        }

        /// With `checksPermissions`, the spool may use every resource that no access rule names.
        static func run(checksPermissions: Bool = false, _ body: @escaping (Rig) throws -> Void) {
            let rig = Rig(checksPermissions: checksPermissions, body)
            rig.run.simulation.blockingClient = rig
            withExtendedLifetime(rig) { _ = rig.run.simulation.run() }
            rig.run.crash()
        }

        func prepare() {
            run.prepare()
            work()
            #expect(throws: Never.self) { try body(self) }
            #expect(run.simulation.violation == nil)
            run.simulation.fail("the test ends before the faults")
        }

        func work(until end: UInt64) {}
        func finish() {}

        /// Runs the spool for 3 s of simulated time.
        func work() {
            let end = run.simulation.now + 3_000_000
            while run.simulation.now < end, run.simulation.violation == nil { run.step() }
        }

        var cluster: GatewayHub? { run.simulation.machines.first { $0.isLeader }?.gateways }
        private var spool: GatewayHub? { run.process?.kafka.hub }

        func write(to topic: ByteString, bytes: Int = 1, headers: [RecordHeader] = []) throws {
            var batch = RecordBatchBuilder()
            let value = ByteSlice([UInt8](repeating: 0, count: bytes))
            batch.append(key: nil, value: value, headers: headers, timestamp: -1)
            let number = try #require(spool?.broker.topicNumber(named: topic))
            _ = spool?.replica.leader?.admit(batch.finish(), to: PartitionKey(topic: number, partition: 0))
        }

        /// Number of records that the spool has in a topic.
        func count(_ topic: ByteString) -> Int64? {
            spool?.broker.topic(named: topic).map { $0.partitions[0].endOffset - $0.partitions[0].logStartOffset }
        }

        /// Number of committed records in a topic of the cluster.
        func delivered(_ topic: ByteString) throws -> Int {
            try run.retrying { try run.read(.init(topic: topic), $0.clusterConnection()) }.count
        }

        func setMinimum(_ minimum: Int) {
            guard let topic = cluster?.broker.topicNumber(named: "spooled") else { return }
            let change = ConfigChange(name: "min.insync.replicas", value: "\(minimum)")
            submit(.topics(.configure(topic: topic, changes: [change], replacesAll: false)))
        }

        func submit(_ command: Command) {
            guard let cluster else { return }
            cluster.submit([command], for: cluster.authorizer.nodePermissions) { _ in }
        }

        /// Number of operations that the cluster's access rules have refused.
        var refusalCount: UInt64 { cluster?.authorizer.refusalCount ?? 0 }
        var problems: String { run.process?.backlog?.report.problems.jsonValue.encoded ?? "" }

        /// Breaks each connection of the spool once, at its first use for which `isDue` returns true.
        func breakConnections(when isDue: @escaping () -> Bool) {
            for network in run.process?.networks ?? [] {
                var isDone = false
                network.shouldBreak = {
                    guard !isDone, isDue() else { return false }
                    isDone = true
                    return true
                }
            }
        }

        /// Commits a record for each topic while a follower is down. The spool misses the response, and "spooled" then
        /// needs all three nodes.
        func commitWithoutCopies() throws {
            let follower = run.simulation.machines.last { $0.isUp && !$0.isLeader }
            run.simulation.crash(try #require(follower), .killed)
            work()
            try write(to: "spooled")
            work()
            try #require(count("spooled") == 0)
            breakConnections { [unowned self] in
                guard cluster?.broker.topic(named: "spooled")?.partitions[0].lastStableOffset == 4 else { return false }
                setMinimum(3)
                return true
            }
            for topic in ["spooled", "narrow"] as [ByteString] { try write(to: topic) }
            work()
        }
    }

    @Test(.slow) func recordsStayUntilTheirCommitHasItsCopiesWhileOtherTopicsGoOn() {
        Rig.run { rig in
            try rig.commitWithoutCopies()
            #expect(rig.count("spooled") == 1 && rig.count("narrow") == 1)
            try rig.write(to: "narrow")
            rig.work()
            #expect(rig.count("spooled") == 1 && rig.count("narrow") == 0)
            rig.run.crash()
            rig.work()
            #expect(rig.count("spooled") == 1)
            rig.setMinimum(2)
            rig.work()
            #expect(rig.count("spooled") == 0)
            #expect(try rig.delivered("spooled") == 2, "the kept record is not delivered again")
        }
    }

    @Test(.slow) func recordsForAFullQueueStayWhileOtherTopicsGoOn() {
        Rig.run { rig in
            let limit: FieldTable = ["x-max-length": .int32(0), "x-overflow": .text("reject-publish")]
            let (name, id) = (QueueName(host: "/", name: "full"), TopicID(high: 7, low: 7))
            let queue = QueueDeclaration(name: name, isDurable: true, isAutoDelete: false, arguments: limit)
            rig.submit(.queues(.declare(queue, id: id)))
            let spool = try #require(rig.run.process?.kafka.hub)
            let topic = TopicCommand.create(name: "full", id: id, partitionCount: 1, configs: [])
            spool.submit([.topics(topic)], for: spool.authorizer.nodePermissions) { _ in }
            rig.work()
            for topic in ["full", "spooled"] as [ByteString] { try rig.write(to: topic) }
            rig.work()
            #expect(rig.count("full") == 1 && rig.count("spooled") == 0)
        }
    }

    /// All records have one id and one timestamp. They wait behind a commit that lacks its copies.
    @Test(.slow) func theWindowOfAnIDCountsFromTheTimeAtWhichTheSpoolHasStoredIt() {
        Rig.run { rig in
            try rig.commitWithoutCopies()
            let found = rig.cluster?.broker.topicNumber(named: "spooled")
            let topic = try #require(found)
            let window = ConfigChange(name: DedupSettings.windowName, value: "1000")
            rig.submit(.topics(.configure(topic: topic, changes: [window], replacesAll: false)))
            let id = RecordHeader(name: "message-id", value: ByteSlice(utf8: "device-7"))
            for _ in 0..<3 {
                for _ in 0..<2 { try rig.write(to: "spooled", headers: [id]) }
                rig.work()
            }
            rig.run.crash()
            rig.setMinimum(2)
            for _ in 0..<2 { rig.work() }
            #expect(try rig.delivered("spooled") == 2 + 3)
        }
    }

    @Test(arguments: [0, 1, -1, 365, -365] as [Int64]) func aStoredTimeIsFoundAgain(ageInDays: Int64) {
        for now in [1_800_000_000_000, 26 << 36] as [Int64] {
            let time = now - ageInDays * 86_400_000
            #expect(RecordBatch.storedTime(inEpoch: RecordBatch.epoch(storedAt: time), near: now) == time)
        }
    }

    /// Without any permission on the topic, Metadata refuses it, too.
    @Test(.slow, arguments: [true, false]) func recordsOfAForbiddenTopicStayUntilTheirCopiesAreChecked(
        mayDescribe: Bool
    ) {
        Rig.run(checksPermissions: true) { rig in
            try rig.commitWithoutCopies()
            let user = mayDescribe ? Principal.anonymous : .user("other")
            let rule = AclRule(principal: user, host: "*", operation: .describe, isDenial: false)
            let binding = AclBinding(resource: AclResource(type: .topic, name: "spooled"), rule: rule)
            rig.submit(.access(.add([binding])))
            rig.work()
            #expect(rig.count("spooled") == 1 && rig.count("narrow") == 0)
            let before = rig.refusalCount
            rig.work()
            #expect(rig.refusalCount - before < 20, "the spool checks once a second")
            rig.run.crash()
            rig.setMinimum(2)
            rig.work()
            #expect(rig.count("spooled") == 1 && rig.problems.contains("records of topic 'spooled'"))
            rig.submit(.access(.remove([binding])))
            rig.work()
            #expect(rig.count("spooled") == 0 && !rig.problems.contains("spooled"))
            #expect(try rig.delivered("spooled") == 2, "the kept record is not delivered again")
        }
    }

    @Test(.slow) func aNewSessionStoresNoDeadLetterAgain() {
        Rig.run { rig in
            try rig.commitWithoutCopies()
            try rig.write(to: "narrow", bytes: 2 * SpoolProducers.narrowBytes)
            rig.work()
            #expect(rig.count("narrow") == 2 && rig.count(Backlog.deadLetterTopic) == 1)
            rig.breakConnections { true }
            rig.work()
            rig.setMinimum(2)
            rig.work()
            #expect(rig.count("narrow") == 0 && rig.count(Backlog.deadLetterTopic) == 1)
        }
    }
}
