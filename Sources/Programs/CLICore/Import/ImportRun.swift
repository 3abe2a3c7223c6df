import Glibc
import HoldfastBytes
import HoldfastClient
import HoldfastKafkaImport

/// Runs an `Importer` on this thread, and prints what it does.
final class ImportRun {
    private struct Interrupted: Error {}

    private static let progressInterval = Duration.seconds(1)
    /// Number of intervals between two lines of progress, if they go to a file or a pipe.
    private static let intervalsPerLine = 10

    private let network: SocketNetwork
    private let engines: [ClientEngine]
    private let printsJSON: Bool
    private let settings: ImportSettings
    private var meter = ImportMeter()
    /// Time of the next report of progress; nil while nothing is being copied.
    private var nextReport: Instant?
    private var reportCount = 0
    /// Lines that were printed in the plan or as warnings. Each is printed only once.
    private var printed: Set<String> = []
    private var events: [ImportEvent] = []
    private lazy var importer = Importer(
        settings, source: engines[0], destination: engines[engines.count - 1],
        wait: { [unowned self] in try wait(until: $0) }, onEvent: { [unowned self] in events.append($0) })

    /// `source` is nil if only the destination is used.
    init(_ settings: ImportSettings, source: ClientSettings?, destination: ClientSettings, printsJSON: Bool) throws {
        self.settings = settings
        self.printsJSON = printsJSON
        let network = try SocketNetwork(tls: nil)
        self.network = network
        engines = try [source, destination].compactMap { $0 }.map { given in
            var client = given
            client.observer = nil
            // A batch that is too large must arrive, so that the error can name it.
            client.maximumResponseBytes = 1 << 30
            return try ClientEngine(client, network: try SharedNetwork(network, tls: client.tls))
        }
        try Interruption.watch {}
    }

    private func wait(until isDone: () -> Bool) throws {
        repeat {
            let due = nextReport ?? network.now + Self.progressInterval
            network.run(timers: { (engines.compactMap { $0.runTimers() } + [due]).min() }) {
                isDone() || network.now >= due || !events.isEmpty
            }
            try printEvents()
            if Interruption.isReceived { throw Interrupted() }
            if let nextReport, network.now >= nextReport { try reportProgress() }
        } while !isDone()
    }

    // MARK: Modes

    func copy(isDryRun: Bool, ignoresSpace: Bool) throws -> Int32 {
        do {
            let plan = try printPlan(isDryRun: isDryRun, ignoresSpace: ignoresSpace)
            if isDryRun || plan.topics.isEmpty { return importer.failures.isEmpty ? 0 : 1 }
            nextReport = network.now + Self.progressInterval
            try importer.follow()
            try printEvents()
            if importer.failures.isEmpty { try print("the cutover is complete", ["event": "finished"]) }
        } catch is Interrupted {
            try print("interrupted; run the same command to go on", ["event": "interrupted"])
        }
        Progress.show(nil)
        guard importer.failures.isEmpty else {
            throw CommandError.failed("not everything was copied:\n" + importer.failures.joined(separator: "\n"))
        }
        return 0
    }

    func finish(ignoresSpace: Bool) throws -> Int32 {
        defer { Progress.show(nil) }
        do {
            try printPlan(isDryRun: false, ignoresSpace: ignoresSpace)
            nextReport = network.now + Self.progressInterval
            let outcome = try importer.finish()
            try printEvents()
            try print(
                Self.verdict(outcome),
                [
                    "event": "finished", "topics": outcome.topics, "groups": outcome.groups,
                    "topicsWithDeletedKeys": outcome.topicsWithDeletedKeys,
                ])
            return 0
        } catch is Interrupted {
            throw CommandError.failed("interrupted; run the same command to go on")
        } catch let error as ImportError {
            try printEvents()
            if printsJSON { try print("", ["event": "refused", "reasons": error.reasons]) }
            throw CommandError.failed((["the cutover is refused:"] + error.reasons).joined(separator: "\n  "))
        }
    }

    func abandon(_ arguments: Arguments) throws -> Int32 {
        do {
            let topics = try importer.unfinishedTopics()
            if topics.isEmpty { throw CommandError.failed("none of the selected topics is being imported") }
            try arguments.confirm("Delete the copies of \(topics.map(\.name).summary)")
            for name in try importer.abandon(topics.map(\.id)) {
                try print("deleted the copy of '\(name)'", ["event": "abandoned", "topic": name])
            }
            return 0
        } catch is Interrupted {
            throw CommandError.failed("interrupted; run the same command to go on")
        }
    }

    // MARK: Output

    private func print(_ text: String, _ document: Document) throws {
        try Output.printAll((printsJSON ? document.jsonValue.encoded : text) + "\n")
    }

    private static func verdict(_ outcome: ImportOutcome) -> String {
        let groups = NumberText.count(outcome.groups, "group")
        if outcome.topics == 0 {
            return "the cutover was already complete" + (outcome.groups == 0 ? "" : "; brought \(groups) up to date")
        }
        let unequal = outcome.topicsWithDeletedKeys
        let state = unequal.isEmpty ? "both sides are equal" : "deleted keys remain in the copy of \(unequal.summary)"
        let topics = NumberText.count(outcome.topics, "topic")
        return "\(state); \(topics) and \(groups) are ready, so start your clients against Holdfast"
    }

    @discardableResult
    private func printPlan(isDryRun: Bool, ignoresSpace: Bool) throws -> ImportPlan {
        Progress.show("reading both clusters")
        let plan = try importer.plan(isDryRun: isDryRun)
        Progress.show(nil)
        try print(plan.text, plan.document)
        try printEvents()
        if plan.topics.isEmpty, plan.finishedTopics.isEmpty, importer.failures.isEmpty {
            throw CommandError.failed(
                "the source has no topic that matches; check --from, and write patterns like 'orders.*'")
        }
        if plan.fits == false, !ignoresSpace {
            throw CommandError.failed(
                "the records do not fit; enlarge the disks or select fewer topics, or add --ignore-space")
        }
        return plan
    }

    private func printEvents() throws {
        for event in exchange(&events, with: []) {
            switch event {
            case .prepared(let topic, let partitions):
                try print(
                    "copying '\(topic)' with \(NumberText.count(partitions, "partition"))",
                    ["event": "topic", "topic": topic, "partitions": partitions])
            case .warning(let text): try printProblem("warning", text)
            case .failure(let text): try printProblem("error", text)
            }
        }
    }

    private func printProblem(_ level: String, _ text: String) throws {
        guard printed.insert(text).inserted else { return }
        if printsJSON { return try print("", ["event": level, "message": text]) }
        Console.error("\(level): \(text.printable)")
    }

    private func reportProgress() throws {
        nextReport = network.now + Self.progressInterval
        meter.add(importer.progress, at: network.now)
        defer { reportCount += 1 }
        if isatty(STDERR_FILENO) == 1, !printsJSON { return Progress.show(meter.text) }
        if printsJSON || reportCount % Self.intervalsPerLine == 0 { try print(meter.text, meter.document) }
    }
}
