import HoldfastAdminCore
import HoldfastBroker
import HoldfastBytes
import HoldfastListeners
import HoldfastMonitoring
import HoldfastNode
import HoldfastPorts
import HoldfastRaft
import HoldfastReports
import HoldfastSystemIO

/// Requests that change the membership, the leader or the cluster level (the format version that all nodes use).
package final class ClusterResource: AdminHandler {
    package let context: AdminContext

    init(_ context: AdminContext) { self.context = context }

    package func change(_ parameters: inout Parameters, _ respond: @escaping Responder) throws(AdminError) {
        switch try MembershipRequest(parameters) {
        case .add(let member, let peer, let listeners):
            if let owner = context.peers.members.first(where: { $0 != member && uses($0, peer, listeners) }) {
                throw AdminError(409, "address-in-use", "node \(owner) already has one of these addresses")
            }
            let record = MemberRecord(
                id: member.rawValue, peer: peer, advertisement: Advertisement(listeners: listeners))
            propose(.addLearner(member.rawValue), of: member, record, respond)
        case .promote(let member): propose(.promote(member.rawValue), of: member, nil, respond)
        case .remove(let member): propose(.remove(member.rawValue), of: member, nil, respond)
        case .transfer(let target): transfer(to: target, respond)
        case .upgrade: upgrade(respond)
        }
    }

    /// Ends this node's wait for entries that may be lost. With `dryRun`, only describes the loss.
    package func acceptLoss(_ parameters: inout Parameters, _ respond: @escaping Responder) throws(AdminError) {
        let isDryRun = try parameters.flag("dryRun")
        try parameters.finish()
        guard let loss = replica.raft.possibleLoss else {
            let reason =
                replica.leaderID != nil || replica.raft.isLedElsewhere
                ? "the cluster has a leader, so there is no loss to accept"
                : "node \(localID) is not waiting for lost entries, or cannot reach a majority"
            throw AdminError(409, "not-waiting", "\(reason); see 'holdfast status'")
        }
        if loss.needsRecovery {
            throw AdminError(409, "needs-recovery", "this would delete intact entries, too. \(loss.advice)")
        }
        if !isDryRun { replica.acceptLoss() }
        let cost = loss.leftOut.isEmpty ? "" : "; \(loss.leftOut.nodeNames) will be left out, and must be replaced"
        respond(
            ([\.loss: "\(loss)" + cost, \.absent: loss.absent.map { NodeID($0) }] as Report<ChangeFields>).response)
    }

    /// Whether `member` has one of these addresses.
    private func uses(_ member: NodeID, _ peer: Endpoint, _ listeners: [ListenerAddress]) -> Bool {
        let advertisement = replica.membership.advertisement(of: member)
        return context.peers.endpoint(of: member) == peer
            || listeners.contains { advertisement.endpoint(of: $0.listener) == $0.endpoint }
    }

    private func propose(
        _ change: MembershipChange, of member: NodeID, _ record: MemberRecord?,
        _ respond: @escaping Responder
    ) {
        context.logger.info("membership change requested", ["change": "\(change)"])
        replica.change(change, record: record, completion(about: member, respond))
    }

    /// Raises the cluster level (format version) to the highest that all members support. Writes a configuration entry
    /// even if the cluster already has that level.
    private func upgrade(_ respond: @escaping Responder) {
        do throws(UpgradeError) {
            let level = try replica.membership.commonLevel()
            context.logger.info("upgrade requested", ["from": replica.level, "to": level])
            replica.change(.restate, level: level, completion(about: localID, respond))
        } catch {
            respond(AdminError(error).response)
        }
    }

    private func completion(about member: NodeID, _ respond: @escaping Responder) -> (ChangeOutcome) -> Void {
        { [self, memberList] outcome in
            switch outcome {
            case .committed(let index):
                respond((["index": index, "leader": localID, "level": replica.level.number] as Document).response)
            case .refused(let refusal):
                respond(AdminError(refusal, node: "\(member)", members: memberList).response)
            case .unknown: respond(AdminError.outcomeUnknown.response)
            }
        }
    }

    private var memberList: String { context.peers.members.map(\.description).joined(separator: ", ") }

    private func transfer(to target: NodeID, _ respond: @escaping Responder) {
        let membership = replica.raft.membership
        guard membership.voters.contains(target.rawValue) else {
            let isLearner = membership.learners.contains(target.rawValue)
            let error =
                isLearner
                ? AdminError(409, "not-a-voter", "node \(target) is a learner; promote it first")
                : AdminError(.unknownMember, node: "\(target)", members: memberList)
            return respond(error.response)
        }
        guard target != localID else {
            return respond(AdminError(409, "already-leads", "node \(target) is already the leader").response)
        }
        guard !replica.diskSpace.isLow(target) || replica.diskSpace.isLow(localID) else {
            let message = "node \(target) is low on disk space and would hand leadership back"
            return respond(AdminError(409, "disk-low", message).response)
        }
        guard !replica.comparison.difference.outvoted.contains(target) else {
            let message = "node \(target) has a different state from the majority, so it cannot lead; replace it"
            return respond(AdminError(409, "states-differ", message).response)
        }
        context.logger.info("leadership transfer requested", ["to": target])
        switch replica.transferLeadership(to: target) {
        case .started: respond(.json("{\"started\":true,\"leader\":\(localID)}\n", status: 202))
        case .alreadyTransferring(let other):
            respond(AdminError(409, "transferring", "leadership is already moving to node \(other)").response)
        case .refused(let refusal): respond(AdminError(refusal, node: "\(target)", members: memberList).response)
        case .notLeader, .notEligible: respond(AdminError.noLeader(localID).response)
        }
    }
}
