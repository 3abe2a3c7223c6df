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
        if membership.needsShrinkEntry(before: change) { return .refused(.notReady) }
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
        return memberships.currentIndex > applyCursors.committed
    }

    private func validateMembers(of change: MembershipChange) -> ChangeRefusalReason? {
        switch change {
        case .restate, .prepareShrink: return nil
        case .addLearner(let member):
            if member == 0 { return .unknownMember }
            return membership.contains(member) ? .alreadyMember : nil
        case .promote(let member):
            if membership.voters.contains(member) { return .alreadyMember }
            return progress(of: member) != nil ? validateCaughtUp(member) : .unknownMember
        case .remove(let member):
            guard membership.contains(member) else { return .unknownMember }
            return membership.voters == [member] ? .lastVoter : nil
        }
    }

    /// Refuses a change if the new voters have no working majority: the group could neither commit nor undo the change.
    private func validateQuorum(of change: MembershipChange) -> ChangeRefusalReason? {
        // Both voters must store the entry that prepares the removal of one.
        if membership.needsShrinkEntry(before: change) { return validateMajority(of: membership.voters) }
        let voters = membership.applying(change).voters
        return voters == membership.voters ? nil : validateMajority(of: voters)
    }

    /// Ends the leadership once this leader's own removal is committed (thesis §4.2.2). Its successor is told to
    /// campaign at once.
    mutating func leaveIfRemoved() {
        guard !membership.voters.contains(id), applyCursors.committed >= memberships.currentIndex else { return }
        if let successor = successor() { send(.timeoutNow(TimeoutNow(term: term)), to: successor) }
        becomeFollower(term: term, leader: nil)
    }
}

extension Membership {
    /// Whether `MembershipChange.prepareShrink` must be committed before `change`.
    package func needsShrinkEntry(before change: MembershipChange) -> Bool {
        voters.count == 2 && !isShrinking && applying(change).voters.count == 1
    }

    /// Membership after `change`. Unchanged if `change` has no effect, such as adding a member again.
    package func applying(_ change: MembershipChange) -> Membership {
        switch change {
        case .restate: Membership(voters: voters, learners: learners)
        case .prepareShrink: Membership(voters: voters, learners: learners, isShrinking: voters.count == 2)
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
