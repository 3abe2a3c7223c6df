import HoldfastBytes
import HoldfastLogStore
import HoldfastPorts
import HoldfastRaft

/// Raft's core, the members of its group, and the links to them. Call `drain` after each input to Raft.
package final class Consensus {
    package internal(set) var raft: Raft
    var members: Members
    /// Executes one of Raft's outputs.
    var onOutput: (RaftOutput) -> Void = { _ in }
    /// Called when Raft has no more outputs.
    var onDrained: () -> Void = {}
    /// Returns the applied cluster level, at which frames are written.
    var level: () -> ClusterLevel = { .first }

    private let context: ReplicaContext
    private let transport: any Transport
    private var isDraining = false

    init(raft: consuming Raft, members: Members, transport: any Transport, context: ReplicaContext) {
        self.raft = raft
        self.members = members
        self.transport = transport
        self.context = context
    }

    package var isLeader: Bool { raft.role == .leader }
    package var leaderID: NodeID? { raft.leader.map { NodeID($0) } }

    package var configurations: ConfigurationLog { members.configurations }
    var otherMembers: [NodeID] {
        (raft.membership.voters + raft.membership.learners).map { NodeID($0) }.filter { $0 != context.node }
    }

    /// Executes Raft's outputs until there are no more.
    package func drain() {
        guard !isDraining, context.fault == nil else { return }
        isDraining = true
        defer { isDraining = false }
        while true {
            let outputs = raft.takeOutputs()
            if outputs.isEmpty { break }
            for output in outputs where context.fault == nil { onOutput(output) }
        }
        onDrained()
    }

    // MARK: Peers

    /// Whether the peer belongs to another cluster with the same cluster id. No frames are exchanged with such a peer.
    package func isForeign(_ peer: NodeID) -> Bool {
        !members.otherClusterPeers.isEmpty && members.otherClusterPeers.contains(peer)
    }

    /// Whether the peer belongs to another generation. Only hellos and reports are exchanged with such a peer.
    package func isExcluded(_ peer: NodeID) -> Bool { raft.excludedPeers.contains(peer.rawValue) }

    /// Sends a frame, or drops it if the link is down. Raft retries lost messages itself.
    func send(_ frame: PeerFrame, to peer: NodeID) {
        if isForeign(peer) || isExcluded(peer) && !frame.crossesGenerations { return }
        transport.send(frame.encode(group: context.group, at: level()), to: peer, in: frame.lane)
    }

    /// Whether frames of a lane wait for the link to `peer`.
    func isBacklogged(_ lane: PeerLane, to peer: NodeID) -> Bool { transport.queuedBytes(to: peer, in: lane) > 0 }

    /// Followers whose appends wait for their links.
    var backloggedFollowers: [MemberID] {
        isLeader ? otherMembers.filter { isBacklogged(.entries, to: $0) }.map(\.rawValue) : []
    }

    func perform(_ actions: [ReplicaAction]) {
        for action in actions {
            switch action {
            case .send(let frame, let peer): send(frame, to: peer)
            case .report(let event): context.report(event)
            case .leave(let index): context.callbacks.onRemoved?(index)
            case .stop(let fault): context.stop(fault)
            }
        }
    }

    // MARK: Configurations in the log

    func remember(_ configuration: GroupConfiguration, at index: UInt64) {
        members.append(configuration, at: index)
        context.callbacks.onConfiguration?()
    }

    /// Decodes and remembers the configuration in `entry`. False if that fails and the node has to stop.
    func remember(_ entry: LogEntry) -> Bool {
        do {
            let configuration = try GroupConfiguration(decoding: entry.payload)
            guard requireSupport(of: configuration.level) else { return false }
            remember(configuration, at: entry.index)
            return true
        } catch {
            context.stop(.undecodableEntry(index: entry.index, error))
            return false
        }
    }

    func forgetConfigurations(after index: UInt64) {
        if members.truncate(after: index) { context.callbacks.onConfiguration?() }
    }

    /// Stops this node and returns false if it does not support `level`.
    @discardableResult func requireSupport(of level: ClusterLevel?) -> Bool {
        guard let fault = context.settings.fault(at: level) else { return true }
        context.stop(fault)
        return false
    }
}

/// Effect returned by a value such as `Members`, which does no I/O itself. `Consensus.perform` executes it.
enum ReplicaAction {
    case send(PeerFrame, to: NodeID)
    case report(ReplicaEvent)
    /// This node was removed from the cluster, by the configuration at this log index.
    case leave(UInt64)
    case stop(NodeError)
}
