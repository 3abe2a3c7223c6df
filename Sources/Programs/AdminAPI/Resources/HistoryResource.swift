import HoldfastAdminCore
import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastMonitoring
import HoldfastNode
import HoldfastReports

/// The last minutes of topics and groups, with which their charts begin. The limits keep the memory below 10 MiB.
final class HistoryResource: AdminHandler {
    private static let maximumNames = 1_000
    /// Maximum number of committed offsets that one round of samples visits.
    private static let maximumOffsets = 10_000
    /// Numbers in a sample: its time, and four counters, as `openapi/diagnostics.json` describes them.
    private static let columns = 5
    private static let maximumNotices = 5

    let context: AdminContext
    private let lags: GroupLagReader
    /// Samples one after the other, oldest first.
    private var topics: [UInt32: [Int64]] = [:]
    private var groups: [ByteString: [Int64]] = [:]
    private var isSampling = false

    init(_ context: AdminContext, _ lags: GroupLagReader) {
        self.context = context
        self.lags = lags
    }

    /// Adds a sample to each series, and keeps `count` of them. Only the leader samples groups.
    func sample(time: Int64, keeping count: Int) {
        if isSampling { return }
        isSampling = true
        func extended(_ old: [Int64]?, by values: [Int64]) -> [Int64] {
            Array((old ?? []).suffix(Self.columns * (count - 1))) + [time] + values
        }
        var newTopics = [UInt32: [Int64]]()
        var newGroups = [ByteString: [Int64]]()
        var budget = Self.maximumOffsets
        scans.run(Array(broker.topicNumbers.prefix(Self.maximumNames))) { [self] number in
            let sum = traffic(ofTopic: number)
            let values = [sum.recordsIn, sum.recordsOut, sum.bytesIn, sum.bytesOut].map { Int64(clamping: $0) }
            if values.contains(where: { $0 > 0 }) { newTopics[number] = extended(topics[number], by: values) }
        } then: { [self] in
            topics = newTopics
            var notices: [Alarm] = []
            let shared = Set(broker.subscriptions.all.prefix(Self.maximumNames).map(\.group))
            let names = replica.isLeader ? shared.union(broker.groupsWithOffsets(limit: Self.maximumNames)) : []
            scans.run(names.sorted().prefix(Self.maximumNames)) { [self] name in
                guard broker.offsets(ofGroup: name).count <= budget, case let own = positions(ofGroup: name),
                    own.count <= budget
                else { return }
                budget -= own.count
                let lag = lags.lag(of: own, withAge: false)
                let finished = lag.end &- lag.records &- lag.counts.missed
                let values = [lag.end, finished, lag.records, Int64(own.count)]
                let samples = extended(groups[name], by: values)
                newGroups[name] = samples
                if notices.count < Self.maximumNotices { notices += self.notices(of: name, at: own, samples) }
            } then: { [self] in
                context.alarms.groupNotices = notices
                groups = newGroups
                isSampling = false
            }
        }
    }

    /// The notice of a group whose lag has grown over the last three samples, although it has consumers.
    private func notices(of name: ByteString, at positions: [GroupPosition], _ samples: [Int64]) -> [Alarm] {
        let recent = Array(samples.suffix(3 * Self.columns))
        guard recent.count == 3 * Self.columns else { return [] }
        let growth = { (column: Int) in recent[2 * Self.columns + column] &- recent[column] }
        let isReading = growth(2) > 0
        guard growth(1) > 0, growth(3) > 0, isReading || group(named: name)?.memberCount ?? 0 > 0 else { return [] }
        let lag = lags.lag(of: positions)
        guard let age = lag.milliseconds.map({ Duration.milliseconds($0) }), age >= ConsumptionState.usualDelay else {
            return []
        }
        let isHeld = positions.contains { broker.partition($0.key).map { $0.lastStableOffset < $0.endOffset } == true }
        let advice =
            isHeld && !isReading
            ? "An open transaction may be holding its consumers back; 'holdfast transaction list' shows it."
            : remedy(for: name, at: positions)
        let notice = Alarm(
            code: .groupFallsBehind, subject: .init(kind: .group, name: name),
            text: "Group '\(name.abbreviated)' \(isReading ? "is falling behind" : "is making no progress"). "
                + "\(lag.records.grouped) messages are waiting, the oldest for \(age.readable).",
            advice: "'holdfast group status' shows its members. " + advice)
        return [notice]
    }

    /// Advice for a group that falls behind. Without a subscription, only one member reads each partition.
    private func remedy(for name: ByteString, at positions: [GroupPosition]) -> String {
        if positions.contains(where: { $0.subscription != nil }) { return "Speed up the consumers, or add more." }
        let topics = Set(positions.map(\.key.topic)).filter { !broker.isRetryTopic($0, ofGroup: name) }
        // The default assignors divide each topic separately, so the largest topic limits the number of busy members.
        let partitions = topics.compactMap { broker.partitionCount(ofTopic: $0) }.max() ?? 0
        guard max(group(named: name)?.memberCount ?? 0, 1) < partitions else {
            return "Each partition has a consumer, so additional ones would be idle. "
                + "Speed them up, or drain the backlog with a share group."
        }
        return "Speed up the consumers, or add more (up to \(partitions.grouped))."
    }

    func gather(_ parameters: inout Parameters, _ respond: @escaping Responder) throws(AdminError) {
        let name = try parameters.required("name")
        let kind = try parameters.choice("kind", "topic", "group")
        try parameters.finish()
        context.forwarder.gather("/samples/named", ["name": name, "kind": kind], from: nodes, as: SampleFields.self) {
            documents in
            respond((["nodes": documents.compactMap { $0?.samples }] as Document).response)
        }
    }

    func report(_ parameters: inout Parameters, _ respond: @escaping Responder) throws(AdminError) {
        let name = try parameters.required("name")
        let kind = try parameters.choice("kind", "topic", "group")
        let all = (kind == "group" ? groups[name] : broker.topicNumber(named: name).flatMap { topics[$0] }) ?? []
        let samples = stride(from: 0, to: all.count, by: Self.columns).map { Array(all[$0..<$0 + Self.columns]) }
        respond(([\.samples: samples] as Report<SampleFields>).response)
    }
}
