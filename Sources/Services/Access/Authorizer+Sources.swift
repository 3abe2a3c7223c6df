import HoldfastBroker
import HoldfastBytes

/// The rule for new sources of a group's retries and dead letters. Their readers need the permission on all sources, so
/// a new source can lock users out.
///
/// An earlier user of the group goes first. If all users could object, a later one could refuse the next source of the
/// group's real consumers. If readers skipped the copies that they may not read, the group would lose those.
extension Authorizer {
    /// Reason why `user` may not add `names` to the sources of a group's topic; nil if the user may.
    package func objection(
        toSources names: [ByteString], of topic: UInt32, group: ByteString, by user: Principal
    ) -> String? {
        guard settings.isEnforced else { return nil }
        let known = broker.topic(number: topic)?.sources ?? []
        let own = known.count { $0.user.principal == user }
        // This is the rule of `ResourceLimits`: a user may have at most as much as stays free.
        if user != .cluster, own + 2 * names.count > broker.maximumSources - known.count + 1 {
            return "the user has used up its quota of the \(broker.maximumSources) source topics of group '\(group)'"
        }
        let present = broker.sources(ofGroup: group)
        for earlier in broker.users(ofGroup: group, before: user) where may(earlier, .read, .group, group) {
            // A user who is locked out already has nothing to lose.
            guard let name = names.first(where: { !may(earlier, readTopic: $0) }),
                present.allSatisfy({ may(earlier, readTopic: $0.name) })
            else { continue }
            return "\(earlier) used group '\(group)' first, and may not read topic '\(name)'; "
                + "use another group, or give both users the same permissions"
        }
        return nil
    }

    /// Reason why no consumer would get the copies of a redrive; nil if one may read them, or the group has no users.
    package func objection(toRetriesOf group: ByteString) -> String? {
        guard settings.isEnforced else { return nil }
        let sources = broker.sources(ofGroup: group)
        let users = broker.users(ofGroup: group).filter { $0 != .cluster }
        let hasReader = users.contains { user in
            may(user, .read, .group, group) && sources.allSatisfy { may(user, readTopic: $0.name) }
        }
        if hasReader || users.isEmpty { return nil }
        return "no user of group '\(group)' may read all topics from which its retries and dead letters come; "
            + "give its consumers these permissions first"
    }

    private func may(_ user: Principal, readTopic name: ByteString) -> Bool {
        guard let owner = owner(ofTopic: name) else {
            return may(user, .read, .topic, name)
        }
        return may(user, owner.type == .cluster ? .alter : .read, owner.type, owner.name)
    }

    /// Whether a user, who need not be connected, has a permission at some host.
    func may(_ user: Principal, _ operation: AclOperation, _ type: AclResourceType, _ name: ByteString) -> Bool {
        user == .cluster || settings.superUsers.contains(user)
            || allows(broker.rules(for: type, name).authorize(operation, by: broker.subject(for: user), at: nil))
    }
}
