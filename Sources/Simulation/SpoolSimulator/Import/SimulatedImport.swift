import HoldfastBytes
import HoldfastClient
import HoldfastKafkaImport
import HoldfastKafkaWire
import HoldfastSimulatedIO
import HoldfastSimulator

/// An import beside a `ClientRun`. The importer is killed at random. Its source is one of two:
///
/// - The topics and groups of the run, which get other names in the same cluster. So each fault hits both sides.
/// - A `SimulatedKafka`, which deletes, compacts and elects uncleanly. Each topic must end equal, or fail for a reason.
final class SimulatedImport {
    private struct Killed: Error {}

    private static let prefix = "copy-"
    private static let topics = ["input", "output"]
    private static let groups = ["workers", "movers"]
    /// Time for the cutover, in microseconds. It allows for the timeouts of members and transactions.
    private static let patience: UInt64 = 120_000_000

    private unowned let run: ClientRun
    private let kafka: SimulatedKafka?
    /// Failures of the last importer.
    private var failures: [String] = []

    init(_ run: ClientRun) {
        self.run = run
        kafka = run.random.chance(perMille: 500) ? SimulatedKafka(run.simulation, seed: run.random.next()) : nil
    }

    /// Whether the last importer was refused because an upgrade of the cluster is unfinished.
    private var isLevelTooLow: Bool { failures.contains { $0.contains("needs cluster level") } }

    /// Follows the source until the time `end`, in microseconds.
    func follow(until end: UInt64) throws {
        kafka?.work()
        while run.simulation.now < end {
            let death = min(run.simulation.now + run.random.between(200_000...8_000_000), end)
            do {
                try withImporter(of: kafka?.topics.map(\.name.description), until: death) { try $0.follow() }
                if failures.isEmpty { throw HoldfastError(.refused, "the import ends before its cutover") }
            } catch is Killed {
                run.simulation.logEvent("importer", "is killed", "")
            }
            // The source goes on without an importer, so compaction and retention can overtake it.
            let resumeAt = min(run.simulation.now + run.random.pick([1_000, 1_000, 3_000_000]), end)
            try run.wait("the pause does not end") { run.simulation.now >= resumeAt }
        }
        kafka?.isBusy = false
    }

    /// Cuts over after the applications have ended, and checks the result.
    func finish() throws {
        guard let kafka else { return try cutOver(nil) ? compareOwnTopics() : () }
        for topic in kafka.topics {
            let name = topic.name.description
            let isOpened = try cutOver([name])
            if isLevelTooLow { return }
            let copy = try run.records(of: TopicPartition(topic: Self.prefix + name, partition: 0))
            run.simulation.logEvent("importer", isOpened ? "opens" : "refuses", "\(name) \(failures)")
            if isOpened, !topic.partition.isEqual(to: copy, topic.habits) {
                throw HoldfastError(.refused, "the importer has opened \(name), which differs from its source")
            }
            let isOvertaken = topic.habits.deletesRecords && failures.contains { $0.contains("deleted the offsets") }
            if !isOpened, !isOvertaken, !topic.partition.mayDiffer(from: copy) {
                throw HoldfastError(.refused, "the importer refuses \(name) without a reason: \(failures)")
            }
        }
    }

    /// Returns whether the topics were opened.
    private func cutOver(_ names: [String]?) throws -> Bool {
        let deadline = run.simulation.now + Self.patience
        while true {
            do {
                try withImporter(of: names, until: .max) {
                    _ = try $0.plan()
                    _ = try $0.finish()
                }
                return true
            } catch  where error is ImportError || (error as? HoldfastError)?.isRetriable == true {
                if !failures.isEmpty { return false }
                // The members and transactions of killed applications are left until they time out.
                run.simulation.logEvent("importer", "is refused", "\(error)")
                guard run.simulation.now < deadline, run.simulation.violation == nil else { throw error }
                let resumeAt = run.simulation.now + 1_000_000
                try run.wait("the pause does not end") { run.simulation.now >= resumeAt }
            }
        }
    }

    private func compareOwnTopics() throws {
        for topic in Self.topics {
            for partition in 0..<Int32(ClientRun.partitions) {
                let original = try run.read(TopicPartition(topic: topic, partition: partition))
                let copy = try run.read(TopicPartition(topic: Self.prefix + topic, partition: partition))
                if copy != original {
                    throw HoldfastError(.refused, "\(topic)-\(partition) has \(original), not \(copy)")
                }
            }
        }
        for group in Self.groups {
            let original = try offsets(of: group, in: "input")
            let copy = try offsets(of: Self.prefix + group, in: Self.prefix + "input")
            if copy != original { throw HoldfastError(.refused, "the \(group) are at \(original), not at \(copy)") }
        }
    }

    private func offsets(of group: String, in topic: String) throws -> [Int64] {
        let wanted = OffsetFetchRequest.Topic(
            name: ByteString(topic), partitions: Array(0..<Int32(ClientRun.partitions)))
        let request = OffsetFetchRequest(groups: [.init(groupId: ByteString(group), topics: [wanted])])
        let response = try run.ask(.controller, request) { (response: OffsetFetchResponse) in
            response.groups.map(\.errorCode)
        }
        return response.groups.flatMap(\.topics).flatMap(\.partitions).map(\.committedOffset)
    }

    /// Runs one process of the importer. Its waits throw `Killed` from the time `death` on.
    /// - Parameter names: topics of `kafka`; nil for those of the run.
    private func withImporter(of names: [String]?, until death: UInt64, _ body: (Importer) throws -> Void) throws {
        let run = run
        failures = []
        let networks = (0..<2).map { _ in SimulatedClientNetwork(run.simulation, seed: run.random.next()) }
        for network in networks {
            network.shouldBreak = { [unowned run] in run.happens(.brokenConnection) }
            network.dial = { [unowned run, dial = network.dial] in LaggingSocket(dial($0, $1), run) }
        }
        var source = run.settings
        if let kafka {
            source.bootstrap = [SimulatedKafka.address]
            networks[0].dial = { _, _ in kafka.connect() }
        }
        let engines = try zip([source, run.settings], networks).map { try ClientEngine($0, network: $1) }
        var settings = ImportSettings()
        settings.prefix = Self.prefix
        settings.topics = NameSelection(includes: { (names ?? Self.topics).contains($0) })
        settings.groups = NameSelection(includes: { Self.groups.contains($0) })
        settings.refreshInterval = .milliseconds(400)
        settings.quietTime = .milliseconds(200)
        settings.maximumKeys = run.random.pick([4, 1_000])
        let importer = Importer(settings, source: engines[0], destination: engines[1]) { isDone in
            try run.wait("the importer waits for ever", with: engines) { isDone() || run.simulation.now >= death }
            if run.simulation.now >= death { throw Killed() }
        } onEvent: { [self] event in
            run.simulation.logEvent("importer", "reports", "\(event)")
            guard case .failure(let reason) = event else { return }
            failures.append(reason)
            if kafka == nil, !isLevelTooLow { run.simulation.fail("importer: \(reason)") }
        }
        defer {
            for network in networks { network.close(isSilent: run.happens(.silentEnd)) }
            importer.close()
            for (network, engine) in zip(networks, engines) {
                engine.stop()
                network.run(engine) { true }
                engine.stop()
            }
        }
        try body(importer)
    }
}
