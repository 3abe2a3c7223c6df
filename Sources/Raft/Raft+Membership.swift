// Membership changes, one member at a time (thesis §4.1).

extension Raft {
    /// Appends an entry that makes `change`, unless `refusal(of:)` rejects the change. The caller must then write the
    /// entry, as after `propose`. The new membership applies at once, committed or not.
    ///
    /// A leader must first commit an entry of its own term (Ongaro, raft-dev, July 2015). Otherwise, an uncommitted
    /// change by an earlier leader could take effect, too, and the two memberships could have disjoint majorities.
    package mutating func change(_ change: MembershipChange) -> ChangeResult {
        defer { finishInput() }
        if let refusal = refusal(of: change) { return .refused(refusal) }
        let next = membership.applying(change)
        log.append(count: 1, term: term)
        log.submit()
        memberships.append([MembershipEntry(index: log.last, membership: next)], from: log.last)
        updatePeers()
        replicateToAll()
        return .accepted(log.lastPosition, next)
    }

    package func refusal(of change: MembershipChange) -> ChangeRefusalReason? {
        guard role == .leader else { return .notLeader(leader: leader) }
        guard isReady else { return .notReady }
        guard transfer == nil else { return .transferring }
        if isChangePending { return .pending(index: memberships.currentIndex) }
        return validateMembers(of: change) ?? validateQuorum(of: change)
    }

    private var isChangePending: Bool {
        return memberships.currentIndex > machine.committed
    }

    private func validateMembers(of change: MembershipChange) -> ChangeRefusalReason? {
        switch change {
        case .restate: return nil
        case .addLearner(let member):
            if member == 0 { return .unknownMember }
            return membership.contains(member) ? .alreadyMember : nil
        case .promote(let member):
            if membership.voters.contains(member) { return .alreadyMember }
            guard let progress = progress(of: member) else { return .unknownMember }
            let lag = log.last - min(progress.matched, log.last)
            let isCaughtUp = progress.state == .replicate && lag <= settings.promotionLag
            return isCaughtUp ? nil : .notCaughtUp(matched: progress.matched, last: log.last)
        case .remove(let member):
            guard membership.contains(member) else { return .unknownMember }
            return membership.voters == [member] ? .lastVoter : nil
        }
    }

    /// Refuses a change if too few of the new voters are reachable: the group could neither commit nor undo the change.
    private func validateQuorum(of change: MembershipChange) -> ChangeRefusalReason? {
        let voters = membership.applying(change).voters
        guard voters != membership.voters else { return nil }
        let reachable = voters.count { voter in
            voter == id || (progress(of: voter)?.state == .replicate && !disconnected.contains(voter))
        }
        let needed = Quorum.size(voters: voters.count)
        return reachable >= needed ? nil : .noQuorum(reachable: reachable, needed: needed)
    }

    /// Ends the leadership once this leader's own removal is committed (thesis §4.2.2). The connected voter with the
    /// longest log is told to campaign at once.
    mutating func leaveIfRemoved() {
        guard !membership.voters.contains(id), machine.committed >= memberships.currentIndex else { return }
        let candidates = peers.filter { membership.voters.contains($0.id) && !disconnected.contains($0.id) }
        if let successor = candidates.max(by: { $0.progress.matched < $1.progress.matched }) {
            send(.timeoutNow(TimeoutNow(term: term)), to: successor.id)
        }
        becomeFollower(term: term, leader: nil)
    }
}

extension Membership {
    /// Membership after `change`. Unchanged if `change` has no effect, such as adding a member again.
    func applying(_ change: MembershipChange) -> Membership {
        switch change {
        case .restate: self
        case .addLearner(let member):
            contains(member) ? self : Membership(voters: voters, learners: learners + [member])
        case .promote(let member):
            learners.contains(member)
                ? Membership(voters: voters + [member], learners: learners.filter { $0 != member }) : self
        case .remove(let member):
            Membership(voters: voters.filter { $0 != member }, learners: learners.filter { $0 != member })
        }
    }
}
