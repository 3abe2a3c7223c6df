import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastKafkaWire
import HoldfastNode
import HoldfastOperations

/// State of one group of the consumer protocol (KIP-848), at its coordinator: the node that leads the Raft group. The
/// coordinator assigns partitions and moves each member step by step to its assignment.
///
/// The log has the whole membership, except for uncommitted changes. The members' deadlines are only in memory. This
/// class does no I/O: time comes in as an argument, responses go out through closures.
///
/// During a migration, the group may also have classic members. They get their member epoch as the generation.
final class ConsumerProtocolGroup {
    let name: ByteString
    /// Settings in force for this group. They are read for each use, because an administrator can change them.
    private let currentSettings: () -> GroupSettings
    let catalog: TopicCatalog
    let makeSuffix: () -> ByteString
    /// Writes a change to the log and calls back with the result.
    private let store: (ConsumerMembershipChange, @escaping (KafkaErrorCode) -> Void) -> Void

    /// Current membership, including changes that are proposed but not committed yet.
    private(set) var state: ConsumerMembership
    /// Whether `state` is in the log or proposed. False for a classic group whose migration is not proposed yet.
    private(set) var isStored: Bool
    /// Deadlines of the members, by member id.
    private var deadlines: [ByteString: Deadlines] = [:]
    private var pendingChanges: [PendingChange] = []
    private var lastChangeNumber: UInt64 = 0
    /// Value of `catalog.stamp` at the last check of the target assignments. It changes with the topics and the ACLs.
    private var checkedStamp: TopicCatalog.Stamp?
    /// Members with a topic that the group's limits leave without a reader. Their requests fail.
    private(set) var unserved: Set<ByteString> = []
    var patterns: SubscribedPatterns
    var user = Principal.anonymous

    private struct Deadlines {
        /// End of the session.
        var session: Instant
        /// Time by which the member must give up partitions or join again; nil if it need not do either.
        var rebalance: Instant?
    }

    /// Change that is proposed but not committed yet, with the callbacks that wait for the commit.
    private struct PendingChange {
        let number: UInt64
        var waiting: [(KafkaErrorCode) -> Void]
    }

    init(
        name: ByteString, state: ConsumerMembership, isStored: Bool, now: Instant,
        settings: @escaping () -> GroupSettings,
        catalog: TopicCatalog, makeSuffix: @escaping () -> ByteString,
        store: @escaping (ConsumerMembershipChange, @escaping (KafkaErrorCode) -> Void) -> Void
    ) {
        self.name = name
        currentSettings = settings
        self.catalog = catalog
        self.makeSuffix = makeSuffix
        patterns = SubscribedPatterns(catalog)
        self.store = store
        self.state = state
        self.isStored = isStored
        // Use `isBehind`, because `awaits` may visit all partitions. So a classic member that only has free partitions
        // to pick up gets no rebalance deadline until its next heartbeat.
        for member in state.members {
            deadlines[member.id] = newDeadlines(of: member, now: now, awaits: state.isBehind(member))
        }
    }

    /// Whether the group can be removed from memory: it has no members, and no change waits to be committed.
    var isIdle: Bool { state.members.isEmpty && pendingChanges.isEmpty }

    // MARK: Changes

    /// Makes `next` the current state and writes the change to the log. Calls `done` with the result. If `next` changes
    /// nothing, `done` waits for the changes that are still being written.
    func advance(to next: ConsumerMembership, _ done: @escaping (KafkaErrorCode) -> Void) {
        if next == state, isStored {
            if pendingChanges.isEmpty { return done(.none) }
            return pendingChanges[pendingChanges.count - 1].waiting.append(done)
        }
        catalog.gateway.hub.scans.charge(next.steps)
        let before = (state: state, isStored: isStored)
        let change =
            isStored
            ? ConsumerMembershipChange(group: name, from: state, to: next)
            : ConsumerMembershipChange(group: name, to: next)
        state = next
        isStored = true
        lastChangeNumber += 1
        let number = lastChangeNumber
        pendingChanges.append(PendingChange(number: number, waiting: [done]))
        var isProposed = false
        store(change) { [self] code in
            // The change was refused before it was proposed. The log will never have it, so undo it.
            if !isProposed, code.isError {
                (state, isStored) = before
                checkedStamp = nil
            }
            guard let position = pendingChanges.firstIndex(where: { $0.number == number }) else { return }
            for waiting in pendingChanges.remove(at: position).waiting { waiting(code) }
        }
        isProposed = true
    }

    /// Begins a new epoch and computes its target assignment.
    func computeTargets(_ next: inout ConsumerMembership) {
        next.epoch = max(next.epoch &+ 1, 1)
        let assignor = preferredAssignor(of: next.members)
        next.assignor = ByteString(assignor.rawValue)
        patterns.retain(next.members)
        let subscriptions = subscriptions(of: next.members)
        let (topics, isComplete) = assignableTopics(in: subscriptions)
        findUnserved(next.members, subscriptions) { !isComplete && topics[$0] == nil }
        let targets = assignor.targets(of: next.members, reading: subscriptions) { topics[$0] }
        for (position, target) in targets.enumerated() where next[position].target != target {
            next[position].target = target
        }
        catalog.gateway.hub.scans.charge(next.steps)
        markChecked()
    }

    private func findUnserved(
        _ members: [ConsumerMember], _ subscriptions: [[ByteString]], isLeftOut: (ByteString) -> Bool
    ) {
        unserved = []
        for (member, names) in zip(members, subscriptions) {
            let hasLostAll = names.isEmpty && patterns.topicCount(of: member) > 0
            if hasLostAll || names.contains(where: { isLeftOut($0) && catalog.find($0) != nil }) {
                unserved.insert(member.id)
            }
        }
        if !unserved.isEmpty { catalog.gateway.metrics.incompleteAssignments += 1 }
    }

    /// Notes that the targets fit the topics, unless a pattern has not seen all topics yet.
    private func markChecked() {
        checkedStamp = patterns.all(of: state.members).allSatisfy(\.isCurrent) ? catalog.stamp : nil
    }

    /// Topics that match the members' regexes, as the next check of the target assignment needs them. Empty if no check
    /// is due.
    var uncheckedMatches: [TopicMatches] { checkedStamp == catalog.stamp ? [] : patterns.all(of: state.members) }

    /// Subscribed topics of each member. New topics that match a regex can push the total above `maximumSubscriptions`.
    /// A member whose topics no longer fit then gets an empty list.
    func subscriptions(of members: [ConsumerMember]) -> [[ByteString]] {
        var room = settings.maximumSubscriptions
        return members.map { member in
            let count = patterns.topicCount(of: member)
            guard count <= room else { return [] }
            room -= count
            catalog.gateway.hub.scans.charge(1 + count)
            return patterns.topics(of: member)
        }
    }

    /// All topics that the members read. A name may occur more than once.
    func topics(in subscriptions: [[ByteString]]) -> [ByteString] {
        subscriptions.indices.flatMap { $0 > 0 && subscriptions[$0] == subscriptions[$0 - 1] ? [] : subscriptions[$0] }
    }

    /// Subscribed topics that exist, by name. If their partitions exceed the limit, the newest topics are left out.
    func assignableTopics(
        in subscriptions: [[ByteString]]
    ) -> (topics: [ByteString: (number: UInt32, partitions: Int)], isComplete: Bool) {
        var found = [ByteString: (number: UInt32, partitions: Int)]()
        var excess = -settings.maximumPartitions
        for name in topics(in: subscriptions) {
            guard let topic = catalog.find(name), found.updateValue(topic, forKey: name) == nil else { continue }
            excess += topic.partitions
        }
        catalog.gateway.hub.scans.charge(Steps.item * found.count)
        if excess <= 0 { return (found, true) }
        for (name, topic) in found.sorted(by: { $0.value.number > $1.value.number }) where excess > 0 {
            found[name] = nil
            excess -= topic.partitions
        }
        return (found, false)
    }

    private func preferredAssignor(of members: [ConsumerMember]) -> Assignor {
        let votes = members.compactMap { $0.assignor.flatMap(Assignor.init) }
        return Assignor.allCases.max { left, right in
            let counts = (votes.count(where: { $0 == left }), votes.count(where: { $0 == right }))
            // `uniform` wins a tie.
            return counts.0 < counts.1 || (counts.0 == counts.1 && left == .range)
        } ?? .uniform
    }

    /// Records the matches of a member that subscribes by pattern. If they differ from the member's topics, schedules a
    /// check of the target assignment. Only this member's topics are examined, because a new leader calls this for
    /// every member.
    func record(_ matches: TopicMatches, of member: ConsumerMember) {
        guard patterns.record(matches, of: member) else { return }
        catalog.gateway.hub.scans.charge(state.steps + patterns.topicCount(of: member))
        let wanted = Set(patterns.topics(of: member).compactMap { catalog.find($0)?.number })
        let covered = Set(state.members.lazy.flatMap(\.target).map(\.topic))
        if !wanted.isSubset(of: covered) || member.target.contains(where: { !wanted.contains($0.topic) }) {
            checkedStamp = nil
        }
    }

    /// Whether subscribed topics were created or deleted, or got partitions, since the targets were computed. Also true
    /// if a member with a pattern has gained or lost permission to describe a matching topic.
    func topicsHaveChanged(_ next: ConsumerMembership) -> Bool {
        if checkedStamp == catalog.stamp { return false }
        markChecked()
        catalog.gateway.hub.scans.charge(next.steps)
        var wanted: [UInt32: Int] = [:]
        let subscriptions = subscriptions(of: next.members)
        for (member, names) in zip(next.members, subscriptions) where member.pattern != nil {
            for topic in catalog.named(member.target).map(\.name) {
                if names.dropFirst(names.lowerBound { $0 < topic }).first != topic { return true }
            }
        }
        let (topics, isComplete) = assignableTopics(in: subscriptions)
        findUnserved(next.members, subscriptions) { !isComplete && topics[$0] == nil }
        for topic in topics.values { wanted[topic.number] = topic.partitions }
        var covered: [UInt32: Int] = [:]
        for member in next.members {
            for key in member.target { covered[key.topic, default: 0] += 1 }
        }
        return wanted != covered
    }

    var settings: GroupSettings { currentSettings() }

    // MARK: Time

    /// Restarts the session timeout and, with `restartsRebalanceTimeout`, also the time limit for giving up partitions.
    func touch(_ member: ConsumerMember, now: Instant, restartsRebalanceTimeout: Bool = true) {
        if member.held.count < member.target.count { catalog.gateway.hub.scans.charge(state.steps) }
        var new = newDeadlines(of: member, now: now, awaits: state.awaits(member))
        if new.rebalance != nil, !restartsRebalanceTimeout, let running = deadlines[member.id]?.rebalance {
            new.rebalance = running
        }
        deadlines[member.id] = new
    }

    private func newDeadlines(of member: ConsumerMember, now: Instant, awaits: Bool) -> Deadlines {
        let milliseconds = member.classic.map { Int($0.sessionTimeoutMilliseconds) }
        let session = Duration.milliseconds(max(milliseconds ?? settings.consumerSessionMilliseconds, 0))
        let rebalance = Duration.milliseconds(max(member.rebalanceTimeoutMilliseconds, 0))
        return Deadlines(session: now + session, rebalance: awaits ? now + rebalance : nil)
    }

    func tick(now: Instant) {
        let overdue = state.members.filter { member in
            guard let deadline = deadlines[member.id] else { return false }
            if deadline.session <= now { return true }
            // Check `awaits`, too: a static member that has left temporarily may still have an outdated rebalance
            // deadline.
            return deadline.rebalance.map { $0 <= now } ?? false && state.awaits(member)
        }
        guard !overdue.isEmpty else { return }
        var next = state
        remove(overdue.map(\.id), from: &next)
        advance(to: next) { _ in }
        pruneDeadlines()
    }

    /// Removes members and reassigns their partitions. If only classic members remain, the group's leader reassigns.
    func remove(_ ids: [ByteString], from next: inout ConsumerMembership) {
        for id in ids { next.remove(id) }
        if !next.isClassic { computeTargets(&next) }
    }

    func pruneDeadlines() { deadlines = deadlines.filter { state.position(of: $0.key) != nil } }
}
