import HoldfastBytes
import HoldfastClient
import HoldfastKafkaImport
import HoldfastKafkaWire
import HoldfastSimulatedIO
import HoldfastSimulator

/// Imports the topics and groups of a `ClientRun` into the same cluster, under other names. So each fault hits both
/// the source and the destination. The importer is killed at random, too.
final class SimulatedImport {
    private struct Killed: Error {}

    private static let prefix = "copy-"
    private static let topics = ["input", "output"]
    private static let groups = ["workers", "movers"]
    /// Time for the cutover, in microseconds. It allows for the timeouts of members and transactions.
    private static let patience: UInt64 = 120_000_000

    private unowned let run: ClientRun

    init(_ run: ClientRun) { self.run = run }

    /// Follows the source until the time `end`, in microseconds.
    func follow(until end: UInt64) throws {
        while run.simulation.now < end {
            let death = min(run.simulation.now + run.random.between(200_000...8_000_000), end)
            do {
                try withImporter(until: death) { try $0.follow() }
                throw HoldfastError(.refused, "the import ends before its cutover")
            } catch is Killed {
                run.simulation.logEvent("importer", "is killed", "")
            }
        }
    }

    /// Cuts over after the applications have ended, and checks that both sides have the same records and offsets.
    func finish() throws {
        let deadline = run.simulation.now + Self.patience
        while true {
            do {
                try withImporter(until: .max) { _ = try $0.finish() }
                break
            } catch  where error is ImportError || (error as? HoldfastError)?.isRetriable == true {
                // The members and transactions of killed applications are left until they time out.
                run.simulation.logEvent("importer", "is refused", "\(error)")
                guard run.simulation.now < deadline, run.simulation.violation == nil else { throw error }
                let resumeAt = run.simulation.now + 1_000_000
                try run.wait("the pause does not end") { run.simulation.now >= resumeAt }
            }
        }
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
    private func withImporter(until death: UInt64, _ body: (Importer) throws -> Void) throws {
        let run = run
        let networks = (0..<2).map { _ in SimulatedClientNetwork(run.simulation, seed: run.random.next()) }
        for network in networks {
            network.shouldBreak = { [unowned run] in run.happens(.brokenConnection) }
            network.dial = { [unowned run, dial = network.dial] in LaggingSocket(dial($0, $1), run) }
        }
        let engines = try networks.map { try ClientEngine(run.settings, network: $0) }
        var settings = ImportSettings()
        settings.prefix = Self.prefix
        settings.topics = NameSelection(includes: { Self.topics.contains($0) })
        settings.groups = NameSelection(includes: { Self.groups.contains($0) })
        settings.refreshInterval = .milliseconds(400)
        settings.quietTime = .milliseconds(200)
        let importer = Importer(settings, source: engines[0], destination: engines[1]) { isDone in
            try run.wait("the importer waits for ever", with: engines) { isDone() || run.simulation.now >= death }
            if run.simulation.now >= death { throw Killed() }
        } onEvent: { event in
            run.simulation.logEvent("importer", "reports", "\(event)")
            if case .failure(let reason) = event { run.simulation.fail("importer: \(reason)") }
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
