import HoldfastBytes
import HoldfastNode

extension GatewayHub {
    /// Confirms leadership. With `awaitsProposals`, it first waits until all that is proposed now is applied.
    /// `completion` gets nil on success.
    package func confirmLeadership(
        awaitsProposals: Bool, deadline: Instant, _ completion: @escaping (OperationError?) -> Void
    ) {
        guard let leader = replica.leader else { return completion(.notLeader) }
        acknowledgements.whenApplied(awaitsProposals ? leader.tailIndex : 0, deadline: deadline) { isApplied in
            guard isApplied else { return completion(.timedOut) }
            leader.readBarrier { completion($0 ? nil : .notLeader) }
        }
    }
}
