/// The nodes that have gone on together since an operator last accepted a loss. Nodes of different generations exchange
/// no messages, so the log of a node that was left out never changes.
package struct Generation: Hashable, Comparable, Sendable {
    /// Maximum length of `members`, which must fit into the state file.
    package static let maximumMembers = 24
    /// The generation of a cluster that has never accepted a loss.
    package static let first = Generation(number: 0, term: 0, base: .zero, members: [])

    package let number: UInt32
    /// Highest term of `members` at the operator's decision. All leaders of this generation have later terms.
    package let term: Term
    /// End of the longest intact log of `members` at the decision. Later entries of earlier terms are given up.
    package let base: Position
    /// Nodes that answered at the decision, ascending. Any other node can enter only with an empty log.
    package let members: [MemberID]

    package init(number: UInt32, term: Term, base: Position, members: [MemberID]) {
        self.number = number
        self.term = term
        self.base = base
        self.members = members
    }

    /// Whether the loss was accepted during or after `earlier`. Clients of that term may rely on entries that are gone.
    package func began(after earlier: Term) -> Bool { number > 0 && earlier <= term }

    /// Orders two decisions with the same number, too. Two operators may decide at once, at different nodes.
    package static func < (left: Generation, right: Generation) -> Bool {
        if left.number != right.number { return left.number < right.number }
        if left.term != right.term { return left.term < right.term }
        if left.base != right.base { return left.base < right.base }
        return left.members.lexicographicallyPrecedes(right.members)
    }

    var isWellFormed: Bool {
        number < 1 << 31 && term < RaftMessage.limit && base.isWellFormed && members.count <= Self.maximumMembers
    }
}
