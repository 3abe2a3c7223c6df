import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastLeaderProxy
import HoldfastNode
import HoldfastPorts

/// Counts the messages of this node's RocketMQ clients, and reports them to the leader. A tool asks only one node for a
/// topic's rates, so that node's own counts would be too low.
final class FlowMeter {
    private static let reportInterval = Duration.seconds(1)
    /// Maximum number of flows in a report. Further flows count only for the totals.
    private static let maximumFlows = 5_000

    private let clock: any Clock
    private let proxy: LeaderProxy
    /// The latest flow and its unreported count. Most requests continue that flow, and so need no lookup.
    private var latest = (key: FlowKey(kind: .sent), count: FlowCount())
    private var unreported: [FlowKey: FlowCount] = [:]
    private var hasDroppedFlows = false
    private var nextReport = Instant.zero
    /// Number of responses with messages since the process began.
    private(set) var deliveries: UInt64 = 0

    init(clock: any Clock, proxy: LeaderProxy) {
        self.clock = clock
        self.proxy = proxy
    }

    /// Counts the messages of one request.
    func count(_ kind: FlowKey.Kind, topic: UInt32, group: ByteString = "", messages: Int, bytes: Int) {
        let key = FlowKey(kind: kind, topic: topic, group: group)
        if key != latest.key {
            storeLatest()
            latest.key = key
        }
        latest.count.add(FlowCount(messages: Int64(messages), bytes: Int64(bytes), requests: 1))
        if kind == .delivered { deliveries += 1 }
    }

    private func storeLatest() {
        guard latest.count.requests > 0 else { return }
        let hasRoom = unreported.count < Self.maximumFlows || unreported[latest.key] != nil
        if !hasRoom { hasDroppedFlows = true }
        unreported[hasRoom ? latest.key : latest.key.total, default: FlowCount()].add(latest.count)
        latest.count = FlowCount()
    }

    func tick(now: Instant) {
        guard now >= nextReport else { return }
        storeLatest()
        guard !unreported.isEmpty else { return }
        let flows = unreported.sorted { $0.key < $1.key }
        let call = ReportFlowsCall(
            time: now, hasDroppedFlows: hasDroppedFlows, keys: flows.map(\.key), counts: flows.map(\.value))
        unreported = [:]
        hasDroppedFlows = false
        nextReport = .distantFuture
        proxy.call(call, deadline: .distantFuture) { [unowned self] _ in
            nextReport = clock.now + Self.reportInterval
        }
    }
}

/// The leader's history of the flows of all nodes. It is not logged: each new leader begins at zero.
final class FlowDirectory {
    private static let maximumFlows = 20_000
    private static let sweepInterval = Duration.minutes(10)

    private let clock: any Clock
    private let proxy: LeaderProxy
    private var flows: [FlowKey: TrafficHistory] = [:]
    /// Time of each node's last report.
    private var lastReports: [NodeID: Instant] = [:]
    private var start: Instant
    private var nextSweep = Instant.zero
    /// Time until which a missing flow may have had messages.
    private var incompleteUntil = Instant.zero

    init(clock: any Clock, proxy: LeaderProxy) {
        self.clock = clock
        self.proxy = proxy
        start = clock.now
        proxy.serve(ReportFlowsCall.self) { [unowned self] call, caller, respond in
            if lastReports.updateValue(call.time, forKey: caller.node) != call.time { record(call) }
            respond(.success(EmptyResponse()))
        }
        proxy.serve(SumFlowsCall.self) { [unowned self] call, _, respond in respond(.success(sum(call.keys))) }
    }

    private func record(_ report: ReportFlowsCall) {
        let age = clock.now - start
        var hasDroppedFlows = report.hasDroppedFlows
        var totals: [FlowKey.Kind: FlowCount] = [:]
        for (key, count) in zip(report.keys, report.counts) {
            totals[key.kind, default: FlowCount()].add(count)
            if key.topic == nil { continue }
            if flows.count < Self.maximumFlows || flows[key] != nil {
                flows[key, default: TrafficHistory()].add(count, at: age)
            } else {
                hasDroppedFlows = true
            }
        }
        for (kind, count) in totals { flows[FlowKey(kind: kind), default: TrafficHistory()].add(count, at: age) }
        if hasDroppedFlows { incompleteUntil = clock.now + TrafficHistory.Window.day.maximumLength }
    }

    private func sum(_ keys: [FlowKey]) -> FlowSums {
        let age = clock.now - start
        var sums = FlowSums(ageMilliseconds: age.wholeMilliseconds)
        for key in keys {
            guard let history = flows[key] else {
                if clock.now < incompleteUntil, key.topic != nil { sums.isKnown = false }
                continue
            }
            for (position, count) in history.sums(at: age).enumerated() { sums.counts[position].add(count) }
        }
        return sums
    }

    func onRoleChange() {
        flows = [:]
        lastReports = [:]
        start = clock.now
        incompleteUntil = .zero
    }

    func tick(now: Instant) {
        guard now >= nextSweep else { return }
        nextSweep = now + Self.sweepInterval
        flows = flows.filter { !$0.value.isEmpty(at: now - start) }
    }
}

/// Call with what a node has counted since its last report.
struct ReportFlowsCall: LeaderCall {
    typealias Response = EmptyResponse
    static let id: CallID = 153
    static let level = ClusterLevel.first

    /// Time on the node's clock, by which the leader recognizes a repeated report. A counter would begin again with
    /// each start of the node.
    let time: Instant
    let hasDroppedFlows: Bool
    let keys: [FlowKey]
    /// One count for each key.
    let counts: [FlowCount]
}

extension ReportFlowsCall {
    func encode(into writer: inout ByteWriter) { writer.write(time, hasDroppedFlows, keys, counts) }

    init(from reader: inout ByteReader) throws(DecodeError) {
        self.init(
            time: try reader.read(), hasDroppedFlows: try reader.read(), keys: try reader.read(),
            counts: try reader.read())
    }
}

/// Call for the sum of some flows. The calling node has checked its client's permissions.
struct SumFlowsCall: LeaderCall {
    typealias Response = FlowSums
    static let id: CallID = 154
    static let level = ClusterLevel.first

    let keys: [FlowKey]
}

extension SumFlowsCall {
    func encode(into writer: inout ByteWriter) { writer.write(keys) }
    init(from reader: inout ByteReader) throws(DecodeError) { self.init(keys: try reader.read()) }
}

struct FlowSums: BinaryCodable {
    /// Time since the leader began to count.
    let ageMilliseconds: Int64
    /// False if a flow may be missing because there were too many.
    var isKnown = true
    /// One count for each of `TrafficHistory.Window.all`.
    var counts = TrafficHistory.Window.all.map { _ in FlowCount() }

    /// The rate of `amount` in a window, for each second.
    func rate(of amount: Int64, in window: TrafficHistory.Window) -> Double {
        Double(amount) / window.length(at: .milliseconds(ageMilliseconds)).fractional(.seconds)
    }
}

extension FlowSums {
    func encode(into writer: inout ByteWriter) { writer.write(ageMilliseconds, isKnown, counts) }

    init(from reader: inout ByteReader) throws(DecodeError) {
        self.init(ageMilliseconds: try reader.read(), isKnown: try reader.read(), counts: try reader.read())
    }
}
