import HoldfastBytes
import HoldfastPorts

/// Decides whether a node with an empty directory bootstraps a cluster, joins one, or waits. It does no I/O. The caller
/// sends `inquiry` to all `others` again and again, until there is a `plan`. The module's page explains the rules.
package struct EmptyNode {
    /// The decision; nil while the node waits. It never changes.
    package private(set) var plan: FormatPlan?
    package let others: [NodeID]

    private let node: NodeID
    /// All named nodes, ascending. The first one is the coordinator.
    private let peers: [NodeID]
    private let ticket: UInt64
    private let newCluster: ClusterID
    private var round: UInt64
    private var answers: [NodeID: Answer] = [:]
    /// Coordinator: tickets of the last round in which all nodes were empty.
    private var previousTickets: [NodeID: UInt64] = [:]
    /// Other nodes: round of the coordinator's latest inquiry.
    private var coordinatorRound: UInt64?

    /// `newCluster` must be random, and new in each process. It is also the source of the first round number.
    package init(_ node: NodeID, peers: [NodeID], ticket: UInt64, newCluster: ClusterID) {
        self.node = node
        self.peers = peers.sorted()
        self.ticket = ticket
        self.newCluster = newCluster
        others = self.peers.filter { $0 != node }
        round = newCluster.low
        if others.isEmpty { plan = FormatPlan(cluster: newCluster, initialVoters: [node: ticket]) }
    }

    package var inquiry: ByteSlice {
        var writer = ByteWriter(capacity: 8)
        writer.uint64(round)
        return writer.finish()
    }

    /// Returns the answer for another empty node; nil if the inquiry is malformed, or if this node has decided.
    package mutating func onInquiry(_ frame: ByteSlice, from peer: NodeID) -> ByteSlice? {
        guard plan == nil, let asked = Answer.round(of: frame) else { return nil }
        if peer == peers[0], asked != coordinatorRound {
            // The coordinator relies on this answer, so no answer that is still on its way may format this node.
            coordinatorRound = asked
            round &+= 1
        }
        return Answer.empty(ticket: ticket, peers: peers).encoded(round: asked)
    }

    package mutating func onAnswer(_ frame: ByteSlice, from peer: NodeID) throws(DecodeError) {
        let answer = try Answer(decoding: frame)
        guard plan == nil, others.contains(peer) else { return }
        guard Answer.round(of: frame) == round else { return }
        answers[peer] = answer
        switch answer {
        case .empty: if node == peers[0] { foundIfAllAreEmpty() }
        case .formatted(let known, let admission):
            if known.initialVoters[node] == ticket {
                plan = known
            } else if admission == .open {
                plan = FormatPlan(cluster: known.cluster, initialVoters: [:])
            }
        }
    }

    package mutating func onDisconnected(_ peer: NodeID) { answers[peer] = nil }

    private mutating func foundIfAllAreEmpty() {
        var tickets = [node: ticket]
        for case (let peer, .empty(let ticket, peers)) in answers { tickets[peer] = ticket }
        guard tickets.count == peers.count else { return }
        if tickets == previousTickets { plan = FormatPlan(cluster: newCluster, initialVoters: tickets) }
        previousTickets = tickets
        answers = [:]
        round &+= 1
    }

    /// Reason why the node waits, with advice for the operator.
    package var reason: String {
        var survivors: [NodeID] = []
        var advice: String?
        var mismatch: String?
        for peer in others {
            switch answers[peer] {
            case .formatted(_, .idInUse):
                return "another process is running as node \(node); stop it, or correct node-id"
            case .formatted(_, .notLeader(let given)):
                survivors.append(peer)
                advice = advice ?? given
            case .empty(_, let named) where named != peers:
                mismatch = "the peers of node \(peer) are \(Self.list(named)); give all nodes the same peers"
            case .empty, .formatted(_, .open), nil: break
            }
        }
        if let advice {
            return "a cluster exists on \(Self.list(survivors)), but it has no leader among the peers. \(advice)"
        }
        let unreachable = others.filter { answers[$0] == nil }
        if unreachable.isEmpty { return mismatch ?? "all peers are empty; node \(peers[0]) has to reach them all" }
        return mismatch ?? "no response from \(Self.list(unreachable)), where a cluster may exist. Start all peers, "
            + "with the same cluster key"
    }

    private static func list(_ nodes: [NodeID]) -> String {
        (nodes.count == 1 ? "node " : "nodes ") + nodes.map(\.description).joined(separator: ", ")
    }
}
