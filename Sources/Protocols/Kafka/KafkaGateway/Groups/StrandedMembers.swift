import HoldfastBytes

/// KafkaJS's group members that have not reached this coordinator since it was elected.
///
/// KafkaJS keeps trying a dead coordinator for about 50 s, while it fetches from the new leader. It looks for the
/// coordinator at once only after a fetch has failed with NOT_LEADER_OR_FOLLOWER. Other clients need no such prompt,
/// and would pause after it.
struct StrandedMembers {
    /// All that a fetch and a member have in common. Several consumers may share it.
    struct Client: Hashable {
        let id: ByteString
        let host: ByteString
    }

    private var members: [Client: [ClassicMember]] = [:]
    /// Time by which all sessions of `members` have expired.
    private var end = Instant.zero

    /// Adds the members of a group from the log, if they use KafkaJS. Only its assignors are called "…Assigner".
    mutating func add(_ group: ClassicGroup) {
        guard group.protocolName?.hasSuffix("Assigner") == true else { return }
        for member in group.members {
            members[Client(id: member.clientID, host: member.clientHost), default: []].append(member)
            end = max(end, member.deadline)
        }
    }

    mutating func contains(_ client: Client, now: Instant) -> Bool {
        while let member = members[client]?.last {
            if !member.hasMadeContact, !member.isExpired(now) { return true }
            members[client]?.removeLast()
        }
        return false
    }

    mutating func tick(now: Instant) { if now >= end, !members.isEmpty { members = [:] } }
}
