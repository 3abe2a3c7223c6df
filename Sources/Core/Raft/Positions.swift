package typealias LogIndex = UInt64
package typealias Term = UInt64
/// Id of a group member: the same number as its `Ports.NodeID`. 0 stands for no member.
package typealias MemberID = UInt32

/// Index and term of a log entry, which identify it. The first entry has index 1; `zero` is the position before it.
package struct Position: Hashable, Comparable, Sendable {
    package var index: LogIndex
    package var term: Term

    package init(index: LogIndex, term: Term) {
        self.index = index
        self.term = term
    }

    package static let zero = Position(index: 0, term: 0)

    /// Whether a log that ends at `left` is less up to date than one that ends at `right` (paper §5.4.1).
    package static func < (left: Position, right: Position) -> Bool {
        left.term == right.term ? left.index < right.index : left.term < right.term
    }
}

/// Run of consecutive log entries with the same term. It begins at index `first`, and ends where the next run begins.
package struct TermRun: Hashable, Sendable {
    package var term: Term
    package var first: LogIndex

    package init(term: Term, first: LogIndex) {
        self.term = term
        self.first = first
    }
}

/// Members of the group. Each list is ascending. A member is either a voter or a learner.
package struct Membership: Hashable, Sendable {
    package var voters: [MemberID]
    package var learners: [MemberID]
    /// True if the next entry may remove one of two voters. See `MembershipChange.prepareShrink`.
    package var isShrinking: Bool

    package init(voters: [MemberID], learners: [MemberID] = [], isShrinking: Bool = false) {
        self.isShrinking = isShrinking
        self.voters = voters.sorted()
        self.learners = learners.sorted()
    }
}
