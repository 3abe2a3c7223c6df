import HoldfastBytes
import HoldfastCLICore
import HoldfastSimulator
import HoldfastSpoolSimulator
import HoldfastSystemIO
import Synchronization

/// Production code that runs beside the simulated cluster, in place of most other clients. Each has a flag.
enum Guest: String, CaseIterable {
    case spool, client

    init?(_ arguments: Arguments) {
        guard let named = Self.allCases.first(where: { arguments.has($0.rawValue) }) else { return nil }
        self = named
    }

    func run(_ seed: UInt64, trace: ((UInt64, String, String, String) -> Void)? = nil) -> SimulationResult {
        self == .spool ? SpoolRun(seed: seed, trace: trace).run() : ClientRun(seed: seed, trace: trace).run()
    }
}

/// Runs the simulation once for each of many seeds, on several threads. A seed determines all random choices.
struct Campaign: Sendable {
    let seeds: ClosedRange<UInt64>
    let withQueues: Bool
    let withRocketMQ: Bool
    let withSubscriptions: Bool
    let guest: Guest?
    let jobs: Int
    /// Number of failed seeds after which the campaign stops.
    let maximumFailures: Int

    /// A campaign with at least this many seeds fails if some kind of simulated fault had no effect in any of them.
    static let seedsForCoverage = 800

    private final class Shared: Sendable {
        let state: Mutex<(next: UInt64?, report: CampaignReport)>

        init(first: UInt64) { state = Mutex((first, CampaignReport())) }
    }

    func run() throws(CommandError) -> Int32 {
        let start = SystemClock.now
        func seconds() -> Double { (SystemClock.now - start).fractional(.seconds) }
        let shared = Shared(first: seeds.lowerBound)
        let campaign = self
        var threads: [WorkerThread] = []
        do {
            try CrashReporter.install()
            for number in 0..<jobs {
                threads.append(try WorkerThread("simulate-\(number)") { campaign.work(shared) })
            }
        } catch {
            throw .failed(error.description)
        }
        var shown = 0.0
        while !isDone(shared) {
            SystemClock.sleep(for: .milliseconds(100))
            guard seconds() - shown >= 5 else { continue }
            shown = seconds()
            let line = shared.state.withLock { $0.report.progress(of: total, seconds: shown) }
            Progress.show(line)
        }
        for thread in threads { thread.join() }
        let report = shared.state.withLock { $0.report }
        return try conclude(report, seconds: seconds())
    }

    private var total: UInt64 { seeds.upperBound - seeds.lowerBound + 1 }

    private func isDone(_ shared: Shared) -> Bool {
        shared.state.withLock { $0.next == nil }
    }

    private func work(_ shared: Shared) {
        let last = seeds.upperBound
        while true {
            let seed = shared.state.withLock { state -> UInt64? in
                guard let next = state.next else { return nil }
                state.next = next < last ? next + 1 : nil
                return next
            }
            guard let seed else { return }
            CrashReporter.setContext("seed \(seed) of the simulation")
            let plan = SimulationPlan(
                seed: seed, withQueues: withQueues, withRocketMQ: withRocketMQ, withSubscriptions: withSubscriptions)
            let result = guest?.run(seed) ?? Simulation(plan: plan).run()
            shared.state.withLock { state in
                state.report.add(result)
                if state.report.failures.count >= maximumFailures { state.next = nil }
            }
        }
    }

    private func conclude(_ report: CampaignReport, seconds: Double) throws(CommandError) -> Int32 {
        var output = Output()
        try output.write(report.summary(seconds: seconds, jobs: jobs))
        for failure in report.failures.sorted(by: { $0.seed < $1.seed }) {
            try output.write("\n" + CampaignReport.describe(failure))
            let flag =
                (guest.map { " --\($0)" } ?? (withQueues ? " --queues" : ""))
                + (withRocketMQ ? " --rocketmq" : "") + (withSubscriptions ? " --subscriptions" : "")
            try output.write("replay: cluster/simulate --seed \(failure.seed)\(flag)\n")
        }
        // Runs with a guest lack most other clients, so the faults for those never occur.
        let missing = guest != nil ? [] : report.missing(afterRuns: Self.seedsForCoverage)
        if !missing.isEmpty {
            let names = missing.map(\.rawValue).joined(separator: ", ")
            try output.write("\nfaults that never took effect: \(names)\n")
        }
        try output.flush()
        return report.failures.isEmpty && missing.isEmpty ? 0 : 1
    }
}
