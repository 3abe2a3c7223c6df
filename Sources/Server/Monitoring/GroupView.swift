import HoldfastBroker
import HoldfastGatewayCore

/// A consumer group as operators see it: its state in the log, and what a gateway knows besides.
struct GroupView {
    let name: String
    /// The group in the log; nil if it has neither offsets nor logged members.
    let stored: ConsumerGroup?
    /// The gateway that keeps the group's members in memory, and its report.
    let unlogged: (gateway: any Gateway, report: GroupReport)?

    var memberCount: Int { (stored?.memberCount ?? 0) + (unlogged?.report.memberCount ?? 0) }

    /// Numbers of retries and dead letters; empty if the group's protocol has none.
    var failures: Document {
        guard let report = unlogged?.report else { return [:] }
        return [
            "retries": report.retries, "deadLetters": report.deadLetters, "deadLetterTopic": report.deadLetterTopic,
        ]
    }
}

extension AdminHandler {
    func group(named name: String) -> GroupView? {
        let unlogged = firstReport { gateway in gateway.report(ofGroup: name).map { (gateway: gateway, report: $0) } }
        let stored = broker.group(named: name)
        return stored == nil && unlogged == nil ? nil : GroupView(name: name, stored: stored, unlogged: unlogged)
    }

    /// Names of all groups, in any order. A name may occur more than once.
    var groupNames: [String] { broker.groupNames + hub.gateways.flatMap { $0.groupsWithUnloggedMembers } }
}
