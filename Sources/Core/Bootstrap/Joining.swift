import HoldfastBytes
import HoldfastNode
import HoldfastPorts
import HoldfastRaft

/// Adds nodes with an empty data directory to a running cluster. Once formatted, the new node repeats the same request
/// until it is a voter. For each request, the leader makes the next membership change: remove the old member with the
/// same node id (as after a disk replacement), add the node as a learner, and promote it. A standby is not promoted.
///
/// Request: node id u32, incarnation u64 (identifies the data directory), 1 if this directory has never been in the
/// cluster's configuration (u8), port u16, length of the host u16, host.
package final class Joining {
    static let protocolID = ProtocolID(rawValue: 3)
    private static let requestInterval = Duration.milliseconds(100)
    /// Time after its last inquiry for which a peer counts as empty.
    private static let inquiryTimeout = Duration.seconds(2)

    /// Called on the leader when a change that a node has requested is committed.
    package var onChange: ((MembershipChange) -> Void)?
    /// Returns advice for the operator if no leader is elected because log entries may be lost (`Raft.possibleLoss`);
    /// otherwise nil.
    package var lossAdvice: () -> String? = { nil }
    /// Whether this node asks the leader to add it. A directory that an operator has formatted waits for that
    /// operator, who may want a standby.
    package let addsItself: Bool
    private unowned let node: Node
    private let plan: FormatPlan
    private let address: Endpoint?
    private var nextRequest = 0
    private var lastInquiries: [NodeID: Instant] = [:]

    /// `plan` is nil if an operator has formatted the directory. `address` is this node's address for its peers; nil
    /// without `auto-format`.
    package init(_ node: Node, plan: FormatPlan?, address: Endpoint?) {
        addsItself = plan != nil && address != nil
        self.node = node
        self.plan = plan ?? FormatPlan(cluster: node.identity.cluster, initialVoters: [:])
        self.address = address
        node.router.serve(Self.protocolID) { [weak self] request, respond in
            do throws(DecodeError) {
                try self?.onRequest(request)
                respond(ByteSlice([1]))
            } catch {
                respond(.empty)
            }
        }
    }

    /// Returns the answer for an empty node; nil if the inquiry is malformed.
    package func onInquiry(_ frame: ByteSlice, from peer: NodeID) -> ByteSlice? {
        node.replica.onEmptyPeer(peer)
        lastInquiries[peer] = node.clock.now
        // A leader that has just lost its majority admits nobody: `holdfast recover` will change the cluster id.
        let voters = node.replica.raft.membership.voters
        let hasMajority = node.replica.membership.activeVoterCount > voters.count / 2
        let leads = node.replica.leader != nil && hasMajority
        let admission: Answer.Admission =
            !leads ? .notLeader(advice: advice) : node.connectedPeers.contains(peer) ? .idInUse : .open
        return Answer.round(of: frame).map(Answer.formatted(plan, admission).encoded)
    }

    /// Whether `peer` is running with an empty data directory, and waiting to join.
    package func isEmpty(_ peer: NodeID) -> Bool {
        guard let time = lastInquiries[peer], !node.connectedPeers.contains(peer) else { return false }
        return node.clock.now - time < Self.inquiryTimeout
    }

    /// Tells the operator, in whole sentences, what to do so that an empty node can join. The text is also sent to the
    /// empty node, which does not know the voters. So its log and this node's alarms recommend the same command.
    package var advice: String {
        if let leader = node.replica.leaderID {
            return "An empty node joins by itself once it reaches the leader, node \(leader). If it does not, check "
                + "its peers and the network."
        }
        let voters = node.replica.raft.membership.voters.map { NodeID($0) }
        let quorum = voters.count / 2 + 1
        let recovery = "stop a surviving node and run 'holdfast recover' on it."
        if !voters.isEmpty, voters.count(where: { !isEmpty($0) }) < quorum {
            return "At least half of the voters have lost their data. Unless you can bring it back, " + recovery
        }
        let present = voters.count { voter in
            voter == node.identity.node
                || node.connectedPeers.contains(voter) && !node.replica.membership.isUnknownPeer(voter)
        }
        if present < quorum {
            return "Start the missing nodes with their data, or check the network. Only if at least half of the voters "
                + "have lost their data, " + recovery
        }
        return lossAdvice() ?? "Keep all nodes running. If they elect no leader, see 'holdfast status'."
    }

    /// Whether this node joins by itself, and is neither a voter nor a standby yet.
    package var isUnderWay: Bool {
        guard address != nil, node.identity.membership.voters.isEmpty else { return false }
        let known = node.replica.membership.announcedConfiguration
        guard hasThisDirectory(known) else { return addsItself }
        return !(known.membership.voters + known.standbys).contains(node.identity.node.rawValue)
    }

    private func hasThisDirectory(_ configuration: GroupConfiguration) -> Bool {
        configuration.record(of: node.identity.node.rawValue).incarnation == node.identity.incarnation
    }

    package func tick() {
        guard let address, node.replica.ticks >= nextRequest, isUnderWay else { return }
        nextRequest = node.replica.tick(in: Self.requestInterval)
        let wasMember = node.replica.membership.configurations.entries.contains { hasThisDirectory($0.configuration) }
        var writer = ByteWriter()
        writer.uint32(node.identity.node.rawValue)
        writer.uint64(node.identity.incarnation)
        writer.uint8(wasMember ? 0 : 1)
        writer.uint16(address.port)
        writer.uint16(UInt16(clamping: address.host.utf8.count))
        writer.text(address.host)
        let request = writer.finish()
        // A node that is not a member does not know the leader. The log shows the outcome, so no reply is needed.
        for peer in node.connectedPeers.sorted() {
            _ = node.router.forward(request, to: peer, on: Self.protocolID, deadline: node.clock.now + .seconds(1)) {
                _ in
            }
        }
    }

    private func onRequest(_ request: ByteSlice) throws(DecodeError) {
        var reader = ByteReader(request)
        let member = try reader.uint32()
        let incarnation = try reader.uint64()
        let isNew = try reader.uint8() == 1
        let port = try reader.uint16()
        let length = try reader.uint16()
        // The log cannot hold any other address.
        guard port > 0 else { throw .badValue("port", 0) }
        guard 1...255 ~= length else { throw .badValue("length of the host", Int64(length)) }
        let address = Endpoint(host: try reader.text(Int(length)), port: port)
        guard node.replica.leader != nil, node.connectedPeers.contains(NodeID(member)),
            let change = Self.nextChange(of: member, incarnation, isNew: isNew, node.replica.membership.configuration)
        else { return }
        let record = change == .addLearner(member) ? MemberRecord(id: member, peer: address) : nil
        node.replica.change(change, record: record, isReplacement: true) { [weak self] outcome in
            if case .committed = outcome { self?.onChange?(change) }
        }
    }

    private static func nextChange(
        of member: MemberID, _ incarnation: UInt64, isNew: Bool, _ configuration: GroupConfiguration
    ) -> MembershipChange? {
        let recorded = configuration.record(of: member).incarnation
        let isLearner = configuration.membership.learners.contains(member)
        let isStandby = configuration.standbys.contains(member)
        if recorded == incarnation { return isLearner && !isStandby ? .promote(member) : nil }
        // A directory that was removed or replaced stays out.
        guard isNew else { return nil }
        guard configuration.membership.contains(member) else { return .addLearner(member) }
        // The leader records the directory of a new learner with its next entry.
        return isLearner && recorded == 0 ? nil : .remove(member)
    }
}
