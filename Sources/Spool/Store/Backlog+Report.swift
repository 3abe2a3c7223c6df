import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastNode
import HoldfastServer
import HoldfastSystemIO

/// Figures of a spool that its log does not have.
struct SpoolMeter {
    /// Rates are averages over this many samples, which is five seconds.
    fileprivate static let sampleCount = 21

    /// Counts since the process began.
    fileprivate(set) var deliveredRecords: UInt64 = 0
    fileprivate var deliveredBytes: UInt64 = 0
    fileprivate var refusedRecords: UInt64 = 0
    fileprivate var lastRefusal: String?
    fileprivate var refusals = RefusalFilter()
    /// `delivered` and `waiting` count records.
    fileprivate var samples: [(time: Instant, delivered: UInt64, waiting: Int64)] = []
    /// Oldest log entry with waiting records, and its time in milliseconds since 1970; nil while that is being read.
    fileprivate var oldest: (index: UInt64, time: Int64?) = (0, nil)
}

extension Backlog: SpoolReporter {
    private struct Figures {
        var records: Int64 = 0
        var bytes: Int64 = 0
        var oldestMilliseconds: Int64 = 0
        var recordsPerSecond: Int64 = 0
        /// Nil if the number of waiting records does not fall.
        var secondsUntilEmpty: Int64?
        var deadLetters: Int64 = 0
    }

    func count(_ settlement: Settlement) {
        meter.deliveredRecords += UInt64(settlement.deliveredRecords)
        meter.deliveredBytes += UInt64(settlement.deliveredBytes)
        guard let reason = settlement.deadLetters.lastReason else { return }
        meter.refusedRecords += UInt64(settlement.deadLetters.count)
        if meter.refusals.shouldLog(reason, now: hub.now) {
            logger.warning("the cluster refuses records", ["reason": reason, "kept-in": Self.deadLetterTopic])
        }
        meter.lastRefusal = reason
    }

    /// Called in each tick.
    func measure() {
        if meter.samples.count == SpoolMeter.sampleCount { meter.samples.removeFirst() }
        meter.samples.append((hub.now, meter.deliveredRecords, size(of: routes.values.flatMap(\.waiting)).records))
        guard let index = oldestEntries.map(\.index).min() else { return meter.oldest = (0, nil) }
        guard index != meter.oldest.index else { return }
        meter.oldest.index = index
        replica.reader.readTime(ofEntry: index) { [unowned self] in
            if meter.oldest.index == index { meter.oldest.time = $0 }
        }
    }

    private func size(of keys: [PartitionKey]) -> (records: Int64, bytes: Int64) {
        keys.lazy.compactMap(broker.partition).reduce((0, 0)) {
            ($0.0 + $1.endOffset - $1.logStartOffset, $0.1 + $1.byteCount)
        }
    }

    private var figures: Figures {
        var figures = Figures()
        (figures.records, figures.bytes) = size(of: routes.values.flatMap(\.waiting))
        figures.deadLetters = size(of: broker.topicNumber(named: Self.deadLetterTopic).map(partitions) ?? []).records
        if figures.records == 0 {
            figures.secondsUntilEmpty = 0
        } else if let time = meter.oldest.time {
            figures.oldestMilliseconds = max(SystemClock.wallMilliseconds - time, 0)
        }
        guard let first = meter.samples.first, hub.now > first.time else { return figures }
        let seconds = (hub.now - first.time).fractional(.seconds)
        figures.recordsPerSecond = Int64((Double(meter.deliveredRecords - first.delivered) / seconds).rounded())
        if first.waiting > figures.records {
            let fall = Double(first.waiting - figures.records) / seconds
            figures.secondsUntilEmpty = Int64((Double(figures.records) / fall).rounded(.up))
        }
        return figures
    }

    /// Reasons why records cannot leave: one for each route that has a problem.
    private var problems: [(route: Route, problem: SpoolProblem)] {
        if routes.isEmpty { return [(.topics, SpoolProblem("the spool is starting"))] }
        return routes.sorted { "\($0.key)" > "\($1.key)" }.compactMap { route, state in
            (state.problem ?? state.holdUp.map { SpoolProblem($0, isOutage: false) }).map { (route, $0) }
        }
    }

    private var isReachable: Bool { routes[.topics].map { $0.problem?.isOutage != true } ?? false }

    package var document: JSONValue {
        let (figures, problems) = (figures, problems)
        let waiting: [(String, JSONValue)] = [
            ("records", .integer(figures.records)), ("bytes", .integer(figures.bytes)),
            ("oldestMs", .integer(figures.oldestMilliseconds)),
        ]
        let refused: [(String, JSONValue)] = [
            ("records", .integer(figures.deadLetters)), ("topic", .string(Self.deadLetterTopic)),
            ("lastReason", meter.lastRefusal.flatMap { figures.deadLetters > 0 ? .string($0) : nil } ?? .null),
        ]
        var members: [(String, JSONValue)] = [
            ("cluster", file.cluster.map { .string($0) } ?? .null),
            ("reachable", .bool(isReachable)), ("delivering", .bool(problems.isEmpty)),
            ("problems", .array(problems.map { .string("\($0.route): \($0.problem)") })),
            ("acknowledgedBy", .string(hub.holdsAcknowledgements ? "cluster" : "local-disk")),
            ("through", .bool(settings.isThrough)),
            ("waiting", routes.isEmpty ? .null : .object(waiting)), ("refused", .object(refused)),
        ]
        members += [
            ("names", .array(file.names.map { .string($0) })), ("listen", .string("\(address)")),
            ("deliveredRecords", .integer(Int64(clamping: meter.deliveredRecords))),
            ("recordsPerSecond", .integer(figures.recordsPerSecond)),
            ("secondsUntilEmpty", figures.secondsUntilEmpty.map { .integer($0) } ?? .null),
            ("logBytes", .integer(Int64(clamping: replica.diskSpace.logBytes))),
            ("maxBytes", .integer(Int64(settings.maximumBytes))), ("full", .bool(replica.diskSpace.isIntakeStopped)),
        ]
        return .object(members)
    }

    package func addMetrics(to page: inout MetricsPage) {
        if routes.isEmpty { return }
        let (figures, problems) = (figures, problems)
        func gauge(_ name: String, _ help: String, _ value: Int64) { page.gauge("holdfast_spool_" + name, help, value) }
        gauge("cluster_reachable", "1 while the cluster answers", isReachable ? 1 : 0)
        gauge("delivering", "1 while the cluster takes records from this spool", problems.isEmpty ? 1 : 0)
        gauge(
            "acknowledges_locally", "1 while an acknowledgement means only: fsynced on this machine's disk",
            hub.holdsAcknowledgements ? 0 : 1)
        gauge("waiting_records", "records that are only on this machine's disk", figures.records)
        gauge("waiting_bytes", "approximate size of the waiting records", figures.bytes)
        let age = figures.oldestMilliseconds.converted(from: .milliseconds, to: .seconds)
        gauge("oldest_seconds", "time since the oldest waiting record was stored", age)
        gauge("records_per_second", "records delivered, as an average over five seconds", figures.recordsPerSecond)
        gauge("seconds_until_empty", "estimate; -1 if the backlog does not shrink", figures.secondsUntilEmpty ?? -1)
        gauge("dead_letters", "refused records that are kept in \(Self.deadLetterTopic)", figures.deadLetters)
        gauge("log_bytes", "size of the log's files", Int64(clamping: replica.diskSpace.logBytes))
        gauge("max_bytes", "bound for the size of the log's files", Int64(settings.maximumBytes))
        gauge("full", "1 while producers are refused for lack of space", replica.diskSpace.isIntakeStopped ? 1 : 0)
        page.counter("holdfast_spool_delivered_records_total", "records delivered", meter.deliveredRecords)
        page.counter("holdfast_spool_delivered_bytes_total", "bytes of record batches delivered", meter.deliveredBytes)
        page.counter("holdfast_spool_refused_records_total", "records that the cluster refused", meter.refusedRecords)
    }
}
