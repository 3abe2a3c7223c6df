import HoldfastReports

/// A link between two nodes that fails in one direction or in both. The web UI and `holdfast status` report it.
package struct BrokenLink: Equatable, Sendable {
    /// Time that a node gets to connect to the others after its start, in milliseconds.
    private static let connectingMilliseconds: Int64 = 3_000

    package let sender: Int64
    /// Node that receives nothing from `sender`.
    package let receiver: Int64
    /// Whether `sender` receives nothing from `receiver` either.
    package let isBothWays: Bool
    /// Whether `cluster/cut` has cut the link.
    package let isCut: Bool

    /// Finds the broken links in the status documents of the nodes that have answered. A link from any other node
    /// counts only if it is cut, because that node may be down.
    package static func find(in statuses: [(node: Int64, status: Report<StatusFields>)]) -> [BrokenLink] {
        let settled = statuses.filter { $0.status.uptimeMilliseconds >= connectingMilliseconds }.map(\.node)
        var failing: [(sender: Int64, receiver: Int64, isCut: Bool)] = []
        for (receiver, status) in statuses {
            for link in status.links where !link.reachable {
                let sender = link.node
                let isCut = link.cut
                if isCut || settled.contains(sender) && settled.contains(receiver) {
                    failing.append((sender, receiver, isCut))
                }
            }
        }
        return failing.sorted { ($0.sender, $0.receiver) < ($1.sender, $1.receiver) }.compactMap { link in
            let reverse = failing.first { $0.sender == link.receiver && $0.receiver == link.sender }
            if reverse != nil, link.sender > link.receiver { return nil }
            return BrokenLink(
                sender: link.sender, receiver: link.receiver, isBothWays: reverse != nil,
                isCut: link.isCut || reverse?.isCut == true)
        }
    }

    /// Whether `links` separate a node from at least two nodes, and from all that are `reachable`.
    package static func isolate(_ node: Int64, from reachable: [Int64], in links: [BrokenLink]) -> Bool {
        let directions = links.flatMap {
            [($0.sender, $0.receiver)] + ($0.isBothWays ? [($0.receiver, $0.sender)] : [])
        }
        let receivers = directions.filter { $0.0 == node }.map(\.1)
        let senders = directions.filter { $0.1 == node }.map(\.0)
        return [receivers, senders].contains { peers in
            peers.count >= 2 && reachable.allSatisfy { $0 == node || peers.contains($0) }
        }
    }

    package var text: String {
        let ends = isBothWays ? "between nodes \(sender) and \(receiver)" : "from node \(sender) to node \(receiver)"
        return "The link \(ends) is broken."
    }

    package var advice: String {
        isCut
            ? "It was cut with cluster/cut. Run cluster/heal."
            : "Both nodes are running. Check the network between them."
    }
}
