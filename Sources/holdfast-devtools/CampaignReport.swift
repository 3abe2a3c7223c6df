import HoldfastBytes
import HoldfastCLICore
import HoldfastSimulator

struct CampaignReport {
    private(set) var runs = 0
    private var queueRuns = 0
    private var rocketMQRuns = 0
    private var subscriptionRuns = 0
    /// Number of runs that have only Kafka clients.
    private var kafkaRuns = 0
    private(set) var failures: [SimulationResult] = []
    private var coverage = Coverage()
    private var simulated: UInt64 = 0
    private var acknowledged = 0
    private var elections = 0
    private var events = 0
    /// Combined hash of the events of all simulations. It does not depend on the order in which they finish.
    private var eventHash: UInt64 = 0
    private var lostNodes = 0
    private var recoveries: [UInt64] = []

    mutating func add(_ result: SimulationResult) {
        runs += 1
        if result.hasQueues { queueRuns += 1 }
        if result.hasRocketMQ { rocketMQRuns += 1 }
        if result.hasSubscriptions { subscriptionRuns += 1 }
        if !result.hasQueues, !result.hasRocketMQ, !result.hasSubscriptions { kafkaRuns += 1 }
        coverage.add(result.coverage)
        simulated += result.simulated
        acknowledged += result.acknowledged
        elections += result.elections
        events += result.events
        eventHash ^= result.eventHash &* (result.seed << 1 | 1)
        lostNodes += result.lostNodes
        if result.violation == nil { recoveries.append(result.recovery) } else { failures.append(result) }
    }

    /// Returns the faults that never took effect, if there were enough runs to expect them. Ordinary faults need
    /// `minimum` runs with only Kafka clients. Events of other clients need a tenth as many runs with those clients.
    func missing(afterRuns minimum: Int) -> [FaultClass] {
        coverage.missing.filter {
            if $0 == .sharedRepaired { return queueRuns >= minimum }
            if FaultClass.rocketMQEvents.contains($0) { return rocketMQRuns >= minimum / 10 }
            if FaultClass.subscriptionEvents.contains($0) { return subscriptionRuns >= minimum / 10 }
            return FaultClass.queueEvents.contains($0) ? queueRuns >= minimum / 10 : kafkaRuns >= minimum
        }
    }

    /// Simulated seconds per second of real time.
    private func speed(in seconds: Double) -> Double {
        Duration.microseconds(simulated).fractional(.seconds) / max(seconds, 0.001)
    }

    func progress(of total: UInt64, seconds: Double) -> String {
        let failed = failures.isEmpty ? "" : ":" + failures.map { " \($0.seed)" }.joined()
        return "\(runs) of \(total) seeds, \(NumberText.fixed(Double(runs) / max(seconds, 0.001), 1)) per second, "
            + "\(NumberText.fixed(speed(in: seconds), 0)) simulated seconds per second, "
            + "\(failures.count) failed" + failed
    }

    func summary(seconds: Double, jobs: Int) -> String {
        var rows = FaultClass.allCases.map { ["  \($0.rawValue)", "\(coverage[$0])"] }
        rows.insert(["fault", "fired"], at: 0)
        let sorted = recoveries.sorted()
        let rate = speed(in: seconds)
        return TextTable(rows: rows).text + "\n"
            + TextTable(rows: [
                ["seeds", NumberText.grouped(runs)],
                ["seeds with queues", NumberText.grouped(queueRuns)],
                ["seeds with RocketMQ clients", NumberText.grouped(rocketMQRuns)],
                ["seeds with subscriptions", NumberText.grouped(subscriptionRuns)],
                ["events", NumberText.grouped(events)],
                ["event hash", String(eventHash, radix: 16)],
                ["simulated seconds", NumberText.grouped(Int(Duration.microseconds(simulated).wholeSeconds))],
                ["simulated seconds per second and job", NumberText.fixed(rate / Double(jobs), 0)],
                ["elections", NumberText.grouped(elections)],
                ["acknowledged values", NumberText.grouped(acknowledged)],
                ["nodes stopped by damaged data", "\(lostNodes)"],
                ["recovery after the last fault, median", Self.milliseconds(sorted, 50)],
                ["recovery after the last fault, 99 %", Self.milliseconds(sorted, 99)],
                ["violations", "\(failures.count)"],
            ]).text
    }

    private static func milliseconds(_ sorted: [UInt64], _ percent: Int) -> String {
        if sorted.isEmpty { return "-" }
        return "\(Duration.microseconds(sorted[(sorted.count - 1) * percent / 100]).wholeMilliseconds) ms"
    }

    static func describe(_ result: SimulationResult) -> String {
        let hash = String(result.eventHash, radix: 16)
        let verdict = result.violation.map { "FAILED: \($0)" } ?? "passed"
        let seconds = Duration.microseconds(result.simulated).wholeSeconds
        return "seed \(result.seed): \(verdict); \(result.events) events, \(seconds) s simulated, "
            + "\(result.acknowledged) values acknowledged, event hash \(hash)\n"
    }
}
