import HoldfastBytes
import HoldfastCLICore
import HoldfastSimulator
import HoldfastSpoolSimulator
import HoldfastSystemIO

extension Command {
    static let simulate = Command(
        "simulate", "test simulated clusters under faults",
        flags: [
            Flag("seed", "N", "run this seed and print every event"),
            Flag("seeds", "A..B", "run all seeds from A to B"),
            Flag("plan", "FILE", "take the choices in this file; without --seed or --seeds, also take its seeds"),
            Flag("set", "CHOICES", "fix choices, such as 'features = +spool; machines = 5'; replaces lines of --plan"),
            Flag(switch: "print-plan", "with --seed: print all its choices as a file for --plan, and run nothing"),
            Flag(switch: "cluster-bootstrap", "run empty nodes with auto-format instead, on one thread"),
            Flag(switch: "bucket", "run the failure schedules of the continuous backup instead, on one thread"),
            Flag(switch: "lost-entries", "run three bare nodes that lose entries and change members, on one thread"),
            Flag(switch: "power-failures", "stop all nodes in the middle of writes, and count how often two recover"),
            Flag("jobs", "N", "number of threads for --seeds", default: "2"),
            Flag("stop-after", "N", "stop after N failed seeds", default: "10"),
            Flag("link-graph", "N", "run test N of --link-graphs and print every event"),
            Flag(switch: "link-graphs", "test three nodes with every combination of broken links and every leader"),
        ],
        details: """
            Each seed is one simulated cluster of three or five nodes, with clients, disks, network and clock. The same
            seed always gives the same run:
              1. Clients work while faults happen.
              2. A healthy majority of the nodes must serve the clients.
              3. All remaining nodes must agree on the same data.

            Each seed draws a random subset of all features, workloads and faults. A campaign of many seeds prints how
            often each fault took effect, and which pairs of features never met on one message.

            The exit code is 1 if a seed fails. The output then has the command that repeats it. With
            \(Campaign.seedsForCoverage) seeds or more and no fixed choice, it is also 1 if a fault or a possible
            pair is missing.
            """,
        examples: ["holdfast-devtools simulate --seeds 1..100"]
    ) { arguments throws(CommandError) in
        if arguments.has("link-graphs") { return try linkGraphs() }
        if arguments.has("link-graph") {
            return try replay(graph: try arguments.integer("link-graph", in: 0...LinkGraphRun.count - 1))
        }
        let stored = try storedPlan(arguments)
        if arguments.has("print-plan"), !arguments.has("seed") { throw .usage("--print-plan needs --seed") }
        let special = SpecialRun.allCases.first { arguments.has($0.rawValue) }
        switch (try arguments.optional("seed").map(number), try arguments.optional("seeds").map(range), special) {
        case (let seed?, nil, let special?): return try run(special, seed...seed, Transcript(), arguments)
        case (nil, let seeds?, let special?): return try run(special, seeds, nil, arguments)
        case (let seed?, nil, nil):
            let plan = try plan(of: seed, stored)
            guard arguments.has("print-plan") else { return try replay(plan) }
            try Output.printAll(plan.text)
            return 0
        case (nil, let seeds, nil):
            guard let seeds = seeds ?? stored.seeds else { fallthrough }
            _ = try plan(of: seeds.lowerBound, stored)
            let flags = ["plan", "set"].compactMap { name in arguments.optional(name).map { " --\(name) '\($0)'" } }
            let campaign = Campaign(
                seeds: seeds, stored: stored, planFlags: flags.joined(),
                jobs: try arguments.integer("jobs", in: 1...64),
                maximumFailures: try arguments.integer("stop-after", in: 1...1_000_000))
            return try campaign.run()
        default: throw .usage("give one of --seed, --seeds, --link-graph and --link-graphs, or a --plan with seeds")
        }
    }

    private static func storedPlan(_ arguments: Arguments) throws(CommandError) -> StoredPlan {
        var text = ""
        if let path = arguments.optional("plan") {
            do { text = try TextFile.lines(path).joined(separator: "\n") } catch {
                throw .usage("--plan \(path): \(error.reason)")
            }
        }
        do { return try StoredPlan(text + "\n" + (arguments.optional("set") ?? "")) } catch { throw .usage("\(error)") }
    }

    private static func plan(of seed: UInt64, _ stored: StoredPlan) throws(CommandError) -> SimulationPlan {
        do { return try SimulationPlan(seed: seed, stored) } catch { throw .usage("\(error)") }
    }

    private static func run(
        _ special: SpecialRun, _ seeds: ClosedRange<UInt64>, _ transcript: Transcript?, _ arguments: Arguments
    ) throws(CommandError) -> Int32 {
        let others = ["plan", "set", "print-plan"] + SpecialRun.allCases.filter { $0 != special }.map(\.rawValue)
        for flag in others where arguments.has(flag) {
            throw .usage("give --\(flag) or --\(special.rawValue), not both")
        }
        let limit = try arguments.integer("stop-after", in: 1...1_000_000)
        var runs = 0
        var failures = 0
        var recoveredPairs = 0
        for seed in seeds {
            Progress.show("\(special.title) with seed \(seed)")
            runs += 1
            guard let violation = special.run(seed: seed, trace: transcript?.add, &recoveredPairs) else { continue }
            failures += 1
            try Output.printAll("seed \(seed): FAILED: \(violation)\n")
            try Output.printAll("replay: cluster/dev/simulate --\(special.rawValue) --seed \(seed)\n")
            if failures == limit { break }
        }
        if let failure = transcript?.failure { throw failure }
        try Output.printAll("\(runs) \(special.title)s, \(failures) failed\n")
        if special == .powerFailures { try Output.printAll("two nodes were enough after \(recoveredPairs)\n") }
        return failures == 0 ? 0 : 1
    }

    private static func linkGraphs() throws(CommandError) -> Int32 {
        var failures = 0
        for number in 0..<LinkGraphRun.count {
            Progress.show("\(number) of \(LinkGraphRun.count) link graphs")
            guard let violation = LinkGraphRun(number: number).run() else { continue }
            failures += 1
            try Output.printAll("link graph \(number): FAILED: \(violation)\n")
            try Output.printAll("replay: cluster/dev/simulate --link-graph \(number)\n")
        }
        try Output.printAll("\(LinkGraphRun.count) link graphs, \(failures) failed\n")
        return failures == 0 ? 0 : 1
    }

    private static func number(_ text: String) throws(CommandError) -> UInt64 {
        guard let number = UInt64(text) else { throw .usage("'\(text)' is no seed: a number from 0 to 2^64 - 1") }
        return number
    }

    private static func range(_ text: String) throws(CommandError) -> ClosedRange<UInt64> {
        do { return try StoredPlan.seeds(text) } catch { throw .usage("--seeds: \(error)") }
    }

    private static func replay(graph number: Int) throws(CommandError) -> Int32 {
        let transcript = Transcript()
        let violation = LinkGraphRun(number: number).run { transcript.add($0, $1, $2, $3) }
        if let failure = transcript.failure { throw failure }
        try Output.printAll("link graph \(number): " + (violation.map { "FAILED: \($0)" } ?? "passed") + "\n")
        return violation == nil ? 0 : 1
    }

    private static func replay(_ plan: SimulationPlan) throws(CommandError) -> Int32 {
        let transcript = Transcript()
        let result = plan.run(trace: transcript.add)
        if let failure = transcript.failure { throw failure }
        try Output.printAll(CampaignReport.describe(result))
        return result.violation == nil ? 0 : 1
    }
}

/// A simulation without a plan. The raw value is its flag.
private enum SpecialRun: String, CaseIterable {
    case bootstrap = "cluster-bootstrap"
    case bucket
    case lostEntries = "lost-entries"
    case powerFailures = "power-failures"

    var title: String {
        switch self {
        case .bootstrap: "bootstrap run"
        case .bucket: "bucket run"
        case .lostEntries: "lost-entries run"
        case .powerFailures: "power failure"
        }
    }

    /// Returns the first violation; nil if there is none. Counts the power failures after which two nodes were enough.
    func run(seed: UInt64, trace: ((UInt64, String, String, String) -> Void)?, _ recoveredPairs: inout Int) -> String? {
        switch self {
        case .bootstrap: return BootstrapRun(seed: seed, trace: trace).run()
        case .lostEntries: return LostEntriesRun.run(seed: seed, trace: trace)
        case .powerFailures:
            let run = PowerFailureRun(seed: seed, trace: trace)
            if run.areTwoEnough { recoveredPairs += 1 }
            return run.violation
        case .bucket:
            for schedule in BucketRun.Schedule.allCases {
                if let violation = BucketRun(schedule, seed: seed, trace: trace).run() { return violation }
            }
            return nil
        }
    }
}

/// Prints the events of one simulation in columns.
private final class Transcript {
    private(set) var failure: CommandError?

    func add(_ time: UInt64, _ who: String, _ what: String, _ detail: String) {
        guard failure == nil else { return }
        let seconds = time.converted(from: .microseconds, to: .seconds)
        let microseconds = "\(time - seconds.converted(from: .seconds, to: .microseconds))"
        let fraction = String(repeating: "0", count: 6 - microseconds.count) + microseconds
        let clock = "\(seconds).\(fraction)"
        let columns = [(clock, 11, true), (who, 24, false), (what, 26, false)].map { text, width, isRight in
            let padding = String(repeating: " ", count: max(0, width - text.count))
            return isRight ? padding + text : text + padding
        }
        do {
            try Output.printAll(columns.joined(separator: "  ") + "  " + detail + "\n")
        } catch {
            failure = error
        }
    }
}
