import HoldfastAdminCore
import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastReports

/// A consumer group as operators see it: its state in the log, and what the gateways know besides.
package struct GroupView {
    package let name: ByteString
    /// The group in the log; nil if it has neither offsets nor logged members.
    package let stored: ConsumerGroup?
    /// The gateways that keep members of the group in memory.
    package let gateways: [any Gateway]
    /// Sum of their reports; nil if the group's protocol has neither retries nor dead letters.
    package let report: GroupReport?
    package let kind: GroupRecord.Kind?

    package var memberCount: Int { (stored?.memberCount ?? 0) + (report?.memberCount ?? 0) }

    /// Numbers of retries and dead letters; empty if the group's protocol has none. `retrying` adds to the retries.
    package func failures<Fields: GroupSummaryFields>(retrying: Int = 0) -> Report<Fields> {
        guard let report else { return [:] }
        return [
            \.retries: report.retries + Int64(retrying), \.deadLetters: report.deadLetters,
            \.deadLetterTopic: report.deadLetterTopic,
        ]
    }
}

extension AdminHandler {
    /// Number of subscriptions up to which `groupCount` is exact.
    private static var countedSubscriptions: Int { 2_000 }

    package func group(named name: ByteString) -> GroupView? {
        let reports = hub.gateways.compactMap { gateway in gateway.report(ofGroup: name).map { (gateway, $0) } }
        let stored = broker.group(named: name)
        let isShared = broker.subscriptions.has(group: name) || stored == nil && broker.hasEmptyShareGroup(name)
        var sum: GroupReport?
        if isShared || !reports.isEmpty {
            let topic = broker.topic(named: Subscription.deadLetterTopic(ofGroup: name))
            sum = GroupReport(
                memberCount: reports.reduce(0) { $0 + $1.1.memberCount },
                retries: reports.reduce(0) { $0 + $1.1.retries },
                deadLetters: topic.map { broker.size(ofTopic: $0.number).records } ?? 0, deadLetterTopic: topic?.name)
        }
        if stored == nil, sum == nil { return nil }
        let kind = broker.record(ofGroup: name).kind
        return GroupView(name: name, stored: stored, gateways: reports.map(\.0), report: sum, kind: kind)
    }

    /// Names of the groups that have members or offsets, in any order. A name may occur more than once.
    package var groupNames: [ByteString] { broker.groupNames + hub.gateways.flatMap { $0.groupsWithUnloggedMembers } }

    /// Number of groups in the log. Among very many, one with both offsets and subscriptions may count twice.
    package var groupCount: Int {
        let names = Set(broker.subscriptions.all.prefix(Self.countedSubscriptions).map(\.group))
        return broker.groupCount + broker.subscriptions.groupCount - names.count { broker.group(named: $0) != nil }
    }

    /// Positions for a group's message counts, sorted by partition.
    package func positions(ofGroup name: ByteString) -> [GroupPosition] {
        broker.record(ofGroup: name).countedPositions
    }

    /// Visits the positions of the groups over several turns. `visit` also gets the group's index in `names`.
    package func scanPositions(
        ofGroups names: [ByteString], _ visit: @escaping (Int, GroupPosition) -> Void, then done: @escaping () -> Void
    ) {
        var index = -1
        var rest = ArraySlice<GroupPosition>()
        scans.run(
            while: { [self] in
                if let position = rest.popFirst() {
                    visit(index, position)
                } else {
                    index += 1
                    if index < names.count { rest = positions(ofGroup: names[index])[...] }
                }
                return index < names.count
            }, then: done)
    }
}
