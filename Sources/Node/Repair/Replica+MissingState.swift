import HoldfastLogStore
import HoldfastPorts
import HoldfastRaft

/// Recovery of a node whose only snapshot was damaged when it started, so that it lacks the state before the log's
/// first entry. Until a peer has sent its state, the node votes and acknowledges, but applies nothing, does not lead
/// and serves no client. Any peer may send the state, because a snapshot holds committed entries only.
extension Replica {
    private static let pauseMilliseconds = 200

    package var lacksState: Bool { raft.lacksState }

    func fetchMissingState() {
        // A node that knows no other members asks the leader. The leader may be missing only in this node's list.
        guard lacksState, ticks >= replacement.nextFetch, !isReplacingLog, !download.isActive,
            let peer = nextSource(of: otherMembers) ?? leader
        else { return }
        replacement.nextFetch = tick(in: Self.pauseMilliseconds)
        perform(download.begin(.replaceState(asOf: log.firstIndex - 1), from: peer))
    }

    /// The member whose state is fetched next. All take turns, because some may be down or damaged, too.
    func nextSource(of members: [NodeID]) -> NodeID? {
        members.isEmpty ? nil : members[Int(download.count % UInt64(members.count))]
    }

    /// Adopts a peer's snapshot if it covers the same entries as this log. If this is unknown, the peer must prove it.
    func replaceState(with snapshot: SnapshotMetadata, from peer: NodeID) {
        guard lacksState else { return }
        switch history(before: snapshot) {
        case .same: adoptState(snapshot)
        case nil where log.lastIndex >= log.firstIndex:
            askForProof(of: .init(range: nil, segmentEnd: nil, snapshot: snapshot, peer: peer))
        case nil: adoptState(snapshot)
        default: break
        }
    }

    func adoptState(_ snapshot: SnapshotMetadata) {
        guard lacksState, log.newestSnapshot == nil else { return }
        beginAgain(.stateFetched(index: snapshot.index), after: log.adopt(snapshot))
    }
}
