import HoldfastBroker
import HoldfastBytes
import HoldfastConfiguration
import HoldfastGatewayCore
import HoldfastNode
import HoldfastOperations
import HoldfastPorts
import HoldfastReports
import HoldfastSystemIO

/// Metrics of a spool that cannot be derived from its log.
struct SpoolMetrics {
    /// Number of samples over which rates are averaged: five seconds.
    fileprivate static let sampleCount = 21

    /// Number of records delivered since the process started.
    fileprivate(set) var deliveredRecords: UInt64 = 0
    fileprivate var deliveredBytes: UInt64 = 0
    fileprivate var refusedRecords: UInt64 = 0
    fileprivate var lastRefusal: String?
    fileprivate var refusals = RefusalLogFilter()
    /// Recent samples. `delivered` and `backlog` are numbers of records.
    fileprivate var samples: [(time: Instant, delivered: UInt64, backlog: Int64)] = []
    /// Index and timestamp of the oldest log entry with undelivered records. The time is in milliseconds since 1970,
    /// and nil until it has been read from the disk.
    fileprivate var oldest: (index: UInt64, time: Int64?) = (0, nil)
}

extension Backlog: SpoolReporter {
    private struct Statistics {
        var records: Int64 = 0
        var bytes: Int64 = 0
        var oldestMilliseconds: Int64 = 0
        var recordsPerSecond: Int64 = 0
        /// Estimated time until the spool is empty; nil if the backlog does not shrink.
        var secondsUntilEmpty: Int64?
        var deadLetters: Int64 = 0
    }

    func count(_ result: DeliveryResult) {
        metrics.deliveredRecords += UInt64(result.deliveredRecords)
        metrics.deliveredBytes += UInt64(result.deliveredBytes)
        guard let reason = result.deadLetters.lastReason else { return }
        metrics.refusedRecords += UInt64(result.deadLetters.count)
        if metrics.refusals.shouldLog(reason, now: node.clock.now) {
            logger.warning("the cluster is refusing records", ["reason": reason, "kept-in": Self.deadLetterTopic])
        }
        metrics.lastRefusal = reason
    }

    /// Samples the delivery counts and the age of the oldest record. Called on every tick.
    func measure() {
        if metrics.samples.count == SpoolMetrics.sampleCount { metrics.samples.removeFirst() }
        metrics.samples.append(
            (node.clock.now, metrics.deliveredRecords, size(of: routes.values.flatMap(\.undelivered)).records))
        guard let index = oldestEntries.map(\.index).min() else {
            metrics.oldest = (0, nil)
            return
        }
        guard index != metrics.oldest.index else { return }
        metrics.oldest.index = index
        replica.reader.readTime(ofEntry: index) { [unowned self] in
            if metrics.oldest.index == index { metrics.oldest.time = $0 }
        }
    }

    private func size(of keys: [PartitionKey]) -> (records: Int64, bytes: Int64) {
        keys.lazy.compactMap(broker.partition).reduce((0, 0)) {
            ($0.0 + $1.endOffset - $1.logStartOffset, $0.1 + $1.byteCount)
        }
    }

    private var statistics: Statistics {
        var statistics = Statistics()
        (statistics.records, statistics.bytes) = size(of: routes.values.flatMap(\.undelivered))
        statistics.deadLetters = size(of: broker.topicNumber(named: Self.deadLetterTopic).map(partitions) ?? []).records
        if statistics.records == 0 {
            statistics.secondsUntilEmpty = 0
        } else if let time = metrics.oldest.time {
            statistics.oldestMilliseconds = max(SystemClock.wallMilliseconds - time, 0)
        }
        guard let first = metrics.samples.first, node.clock.now > first.time else { return statistics }
        let seconds = (node.clock.now - first.time).fractional(.seconds)
        statistics.recordsPerSecond = Int64((Double(metrics.deliveredRecords - first.delivered) / seconds).rounded())
        if first.backlog > statistics.records {
            let fall = Double(first.backlog - statistics.records) / seconds
            statistics.secondsUntilEmpty = Int64((Double(statistics.records) / fall).rounded(.up))
        }
        return statistics
    }

    /// Reasons why records cannot be delivered: one for each route that has a problem.
    private var problems: [(route: Route, problem: SpoolError)] {
        if routes.isEmpty { return [(.topics, SpoolError("the spool is starting"))] }
        return routes.sorted { "\($0.key)" > "\($1.key)" }.compactMap { route, state in
            (state.problem ?? state.delay.map { SpoolError($0.reason, isOutage: false) }).map { (route, $0) }
        }
    }

    private var isReachable: Bool { routes[.topics].map { $0.problem?.isOutage != true } ?? false }

    package var report: Report<SpoolFields> {
        let statistics = statistics
        let problems = problems
        let totals: Report<SpoolBacklogFields> = [
            \.records: statistics.records, \.bytes: statistics.bytes, \.oldestMs: statistics.oldestMilliseconds,
        ]
        let reason = statistics.deadLetters > 0 ? metrics.lastRefusal : nil
        let refused: Report<SpoolRefusalFields> = [
            \.records: statistics.deadLetters, \.topic: Self.deadLetterTopic, \.lastReason: reason,
        ]
        let source = !acknowledgements.areHeld ? "local-disk" : acknowledgedLocally.isEmpty ? "cluster" : "mixed"
        let texts = problems.map { "\($0.route): \($0.problem)" }
        let backlog = routes.isEmpty ? nil : totals
        return [
            \.cluster: file.cluster, \.reachable: isReachable, \.delivering: problems.isEmpty, \.problems: texts,
            \.acknowledgedBy: source, \.through: settings.isWriteThrough, \.backlog: backlog, \.refused: refused,
            \.names: file.names, \.listen: "\(address)", \.deliveredRecords: metrics.deliveredRecords,
            \.recordsPerSecond: statistics.recordsPerSecond, \.secondsUntilEmpty: statistics.secondsUntilEmpty,
            \.logBytes: replica.diskSpace.logBytes, \.maxBytes: settings.maximumBytes,
            \.full: replica.diskSpace.areWritesBlocked,
        ]
    }

    package func addMetrics(to page: inout MetricsPage) {
        if routes.isEmpty { return }
        let statistics = statistics
        let problems = problems
        func gauge(_ name: String, _ help: String, _ value: Int64) { page.gauge("holdfast_spool_" + name, help, value) }
        gauge("cluster_reachable", "1 if the cluster is reachable", isReachable ? 1 : 0)
        gauge("delivering", "1 if the cluster is accepting records from this spool", problems.isEmpty ? 1 : 0)
        gauge(
            "acknowledges_locally", "1 while records are acknowledged after only a local fsync",
            acknowledgements.areHeld && acknowledgedLocally.isEmpty ? 0 : 1)
        gauge("backlog_records", "records stored only on the local disk", statistics.records)
        gauge("backlog_bytes", "approximate size of the backlog", statistics.bytes)
        let age = statistics.oldestMilliseconds.converted(from: .milliseconds, to: .seconds)
        gauge("oldest_seconds", "age of the oldest record in the backlog", age)
        gauge("records_per_second", "delivery rate, averaged over five seconds", statistics.recordsPerSecond)
        gauge(
            "seconds_until_empty", "estimated time to drain the backlog; -1 if it is not shrinking",
            statistics.secondsUntilEmpty ?? -1)
        gauge("dead_letters", "refused records that are kept in \(Self.deadLetterTopic)", statistics.deadLetters)
        gauge("log_bytes", "size of the log on disk", Int64(clamping: replica.diskSpace.logBytes))
        gauge("max_bytes", "size limit of the log", Int64(settings.maximumBytes))
        gauge("full", "1 while the spool is full and rejects writes", replica.diskSpace.areWritesBlocked ? 1 : 0)
        page.counter("holdfast_spool_delivered_records_total", "records delivered", metrics.deliveredRecords)
        page.counter(
            "holdfast_spool_delivered_bytes_total", "bytes of record batches delivered", metrics.deliveredBytes)
        page.counter("holdfast_spool_refused_records_total", "records rejected by the cluster", metrics.refusedRecords)
    }
}
