import HoldfastBytes
import HoldfastCLICore
import HoldfastSimulator

extension Command {
    static let simulate = Command(
        "simulate", "test simulated clusters under faults",
        flags: [
            Flag("seed", "N", "run this seed and print every event"),
            Flag("seeds", "A..B", "run all seeds from A to B"),
            Flag(switch: "queues", "give every seed queues and AMQP clients"),
            Flag(switch: "rocketmq", "give every seed RocketMQ clients"),
            Flag(switch: "subscriptions", "give every seed Kafka share consumers or RocketMQ gRPC consumers"),
            Flag(switch: "spool", "give every seed a spool, in place of most other clients"),
            Flag(switch: "client", "give every seed users of the Swift client, in place of most other clients"),
            Flag(switch: "first-start", "run empty nodes with auto-format instead, on one thread"),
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

            The odd seeds from \(SimulationPlan.firstSeedWithQueues) on have queues and AMQP clients. The multiples of 5
            from \(SimulationPlan.firstSeedWithRocketMQ) on have RocketMQ clients. The seeds that end in 3 or 8
            from \(SimulationPlan.firstSeedWithSubscriptions) on have share consumers or gRPC consumers.

            The exit code is 1 if a seed fails. The output then has the command that repeats it. The exit code is also 1
            if a kind of fault never took effect in \(Campaign.seedsForCoverage) seeds or more.
            """
    ) { arguments throws(CommandError) in
        for flag in ["queues", "rocketmq", "subscriptions", "client"] where arguments.has(flag) {
            guard let guest = Guest(arguments), guest.rawValue != flag else { continue }
            throw .usage("give --\(flag) or --\(guest), not both")
        }
        if arguments.has("link-graphs") { return try linkGraphs() }
        if arguments.has("link-graph") {
            return try replay(graph: try arguments.integer("link-graph", in: 0...LinkGraphRun.count - 1))
        }
        switch (arguments.optional("seed"), arguments.optional("seeds")) {
        case (let seed?, nil) where arguments.has("first-start"):
            return try firstStarts(try number(seed)...number(seed), Transcript(), arguments)
        case (nil, let seeds?) where arguments.has("first-start"):
            return try firstStarts(try range(seeds), nil, arguments)
        case (let seed?, nil): return try replay(try number(seed), arguments)
        case (nil, let seeds?):
            let campaign = Campaign(
                seeds: try range(seeds), withQueues: arguments.has("queues"), withRocketMQ: arguments.has("rocketmq"),
                withSubscriptions: arguments.has("subscriptions"), guest: Guest(arguments),
                jobs: try arguments.integer("jobs", in: 1...64),
                maximumFailures: try arguments.integer("stop-after", in: 1...1_000_000))
            return try campaign.run()
        default: throw .usage("give one of --seed, --seeds, --link-graph and --link-graphs")
        }
    }

    private static func firstStarts(
        _ seeds: ClosedRange<UInt64>, _ transcript: Transcript?, _ arguments: Arguments
    ) throws(CommandError) -> Int32 {
        for flag in ["queues", "rocketmq", "subscriptions", "spool", "client"] where arguments.has(flag) {
            throw .usage("give --\(flag) or --first-start, not both")
        }
        let limit = try arguments.integer("stop-after", in: 1...1_000_000)
        var (runs, failures) = (0, 0)
        for seed in seeds {
            Progress.show("first start with seed \(seed)")
            runs += 1
            guard let violation = FirstStartRun(seed: seed, trace: transcript?.add).run() else { continue }
            failures += 1
            try Output.printAll("seed \(seed): FAILED: \(violation)\n")
            try Output.printAll("replay: cluster/simulate --first-start --seed \(seed)\n")
            if failures == limit { break }
        }
        if let failure = transcript?.failure { throw failure }
        try Output.printAll("\(runs) first starts, \(failures) failed\n")
        return failures == 0 ? 0 : 1
    }

    private static func linkGraphs() throws(CommandError) -> Int32 {
        var failures = 0
        for number in 0..<LinkGraphRun.count {
            Progress.show("\(number) of \(LinkGraphRun.count) link graphs")
            guard let violation = LinkGraphRun(number: number).run() else { continue }
            failures += 1
            try Output.printAll("link graph \(number): FAILED: \(violation)\n")
            try Output.printAll("replay: cluster/simulate --link-graph \(number)\n")
        }
        try Output.printAll("\(LinkGraphRun.count) link graphs, \(failures) failed\n")
        return failures == 0 ? 0 : 1
    }

    private static func number(_ text: String) throws(CommandError) -> UInt64 {
        guard let number = UInt64(text) else { throw .usage("'\(text)' is no seed: a number from 0 to 2^64 - 1") }
        return number
    }

    private static func range(_ text: String) throws(CommandError) -> ClosedRange<UInt64> {
        let sides = text.split(separator: ".", omittingEmptySubsequences: false)
        guard sides.count == 3, sides[1].isEmpty, let first = UInt64(sides[0]), let last = UInt64(sides[2]),
            first <= last, last < UInt64.max
        else { throw .usage("--seeds '\(text)' is no range such as 1..1000") }
        return first...last
    }

    private static func replay(graph number: Int) throws(CommandError) -> Int32 {
        let transcript = Transcript()
        let violation = LinkGraphRun(number: number).run { transcript.add($0, $1, $2, $3) }
        if let failure = transcript.failure { throw failure }
        try Output.printAll("link graph \(number): " + (violation.map { "FAILED: \($0)" } ?? "passed") + "\n")
        return violation == nil ? 0 : 1
    }

    private static func replay(_ seed: UInt64, _ arguments: Arguments) throws(CommandError) -> Int32 {
        let transcript = Transcript()
        let plan = SimulationPlan(
            seed: seed, withQueues: arguments.has("queues"), withRocketMQ: arguments.has("rocketmq"),
            withSubscriptions: arguments.has("subscriptions"))
        let result =
            Guest(arguments)?.run(seed, trace: transcript.add) ?? Simulation(plan: plan, trace: transcript.add).run()
        if let failure = transcript.failure { throw failure }
        try Output.printAll(CampaignReport.describe(result))
        return result.violation == nil ? 0 : 1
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
