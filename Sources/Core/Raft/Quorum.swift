/// Majorities of the voters. A group without voters has no majority: it elects nobody and commits nothing.
package enum Quorum {
    package static func size(voters: Int) -> Int { voters / 2 + 1 }

    /// Largest value that a majority of `voters` has reached; 0 without voters.
    package static func reached(by voters: [MemberID], _ value: (MemberID) -> UInt64) -> UInt64 {
        reached(by: size(voters: voters.count), of: voters, value)
    }

    /// Largest value that at least `count` of `voters` have reached; 0 if there are fewer voters. The leader calls this
    /// often, so it does not sort the values in an array: that would allocate memory.
    package static func reached(
        by count: Int, of voters: [MemberID], _ value: (MemberID) -> UInt64
    ) -> UInt64 {
        var best: UInt64 = 0
        for voter in voters {
            let candidate = value(voter)
            guard candidate > best else { continue }
            if voters.count(where: { value($0) >= candidate }) >= count { best = candidate }
        }
        return best
    }
}

/// Votes of one election. Each node counts with its first reply.
///
/// A voter that may have lost acknowledged entries marks its vote as rejoining. A candidate needs the votes of a
/// majority of the voters. Unless a majority is unmarked, it also needs those of the whole recovery quorum: the nodes
/// that may have the lost entries. `LostEntries.md` has examples.
package struct VoteTally: Hashable, Sendable {
    package enum Outcome: Hashable, Sendable {
        case pending
        case won
        case lost
    }

    package private(set) var granted: [MemberID] = []
    package private(set) var refused: [MemberID] = []
    /// Members among `granted` that may have lost entries.
    package private(set) var rejoining: [MemberID] = []

    package init() {}

    package mutating func record(_ member: MemberID, isGranted: Bool, isRejoining: Bool = false) {
        guard !granted.contains(member), !refused.contains(member) else { return }
        if isGranted { granted.append(member) } else { refused.append(member) }
        if isGranted, isRejoining { rejoining.append(member) }
    }

    package func outcome(voters: [MemberID], recoveryQuorum: [MemberID]) -> Outcome {
        let quorum = Quorum.size(voters: voters.count)
        let fullVotes = voters.count { granted.contains($0) && !rejoining.contains($0) }
        let refusals = voters.count(where: refused.contains)
        if fullVotes >= quorum { return .won }
        if voters.count(where: granted.contains) >= quorum, recoveryQuorum.allSatisfy(granted.contains) {
            return .won
        }
        if voters.isEmpty { return .lost }
        let others = voters.count - refusals - voters.count(where: rejoining.contains)
        return refusals > 0 && others < quorum ? .lost : .pending
    }
}
