import HoldfastPorts

/// Nodes whose states were found to differ after the same log entry.
package struct StateDifference: Equatable, Sendable {
    /// Nodes that differ from a majority of the voters; sorted.
    package var outvoted: [NodeID] = []
    /// Nodes that differ from each other, while no majority agrees on one state; sorted.
    package var disputed: [NodeID] = []

    package var isEmpty: Bool { outvoted.isEmpty && disputed.isEmpty }
}

/// Result of the newest conclusive comparison for each member.
///
/// A verdict stays until a comparison at the same or a later entry replaces it:
/// 1. Nodes 1 and 2 agree, and 3 differs. So 3 is outvoted.
/// 2. Node 1 stops. Nodes 2 and 3 differ at a later entry, without a majority. Node 3 stays outvoted.
/// 3. Node 3 is repaired, and agrees with 2. They are a majority, so the difference is over.
struct StateVerdicts {
    private enum Verdict { case agrees, outvoted, disputed }

    private var verdicts: [NodeID: (verdict: Verdict, index: UInt64)] = [:]

    /// `outvoted` was outvoted before a restart. Any conclusive comparison replaces that verdict.
    init(outvoted: NodeID? = nil) {
        if let outvoted { verdicts[outvoted] = (.outvoted, 0) }
    }

    var difference: StateDifference {
        let disputed = nodes(with: .disputed)
        return StateDifference(outvoted: nodes(with: .outvoted), disputed: disputed.count > 1 ? disputed : [])
    }

    private func nodes(with verdict: Verdict) -> [NodeID] {
        verdicts.filter { $0.value.verdict == verdict }.keys.sorted()
    }

    /// Log index of the newest comparison that has found a difference; 0 if there is none.
    var newestIndex: UInt64 { verdicts.values.filter { $0.verdict != .agrees }.map(\.index).max() ?? 0 }

    /// Compares the samples of the `members`, and forgets the verdicts of all other nodes.
    /// - Returns: for each node, the newest log index at which these samples show that it agrees with a majority.
    mutating func compare(
        _ samples: [NodeID: [StateSample]], members: Set<NodeID>, voters: Set<NodeID>
    ) -> [NodeID: UInt64] {
        verdicts = verdicts.filter { members.contains($0.key) && members.count > 1 }
        var digests: [StateSample.Point: [NodeID: UInt64]] = [:]
        for node in members {
            for sample in samples[node] ?? [] { digests[sample.point, default: [:]][node] = sample.digest }
        }
        var agreed: [NodeID: UInt64] = [:]
        for (point, found) in digests.sorted(by: { $0.key < $1.key }) where found.count > 1 {
            guard let majority = Self.majority(in: found, voters: voters) else {
                recordDispute(in: found, at: point.index)
                continue
            }
            for (node, digest) in found {
                record(digest == majority ? .agrees : .outvoted, for: node, at: point.index)
                if digest == majority { agreed[node] = point.index }
            }
        }
        return agreed
    }

    /// Digest that more than half of the voters have; nil if there is none.
    private static func majority(in digests: [NodeID: UInt64], voters: Set<NodeID>) -> UInt64? {
        let votes = voters.compactMap { digests[$0] }
        return votes.first { digest in votes.count(where: { $0 == digest }) > voters.count / 2 }
    }

    private mutating func recordDispute(in digests: [NodeID: UInt64], at index: UInt64) {
        let unexplained = digests.filter { verdicts[$0.key]?.verdict != .outvoted }
        guard Set(unexplained.values).count > 1 else { return }
        for node in unexplained.keys { record(.disputed, for: node, at: index) }
    }

    private mutating func record(_ verdict: Verdict, for node: NodeID, at index: UInt64) {
        if index >= verdicts[node]?.index ?? 0 { verdicts[node] = (verdict, index) }
    }
}
