import HoldfastBroker
import HoldfastBytes
import HoldfastLogStore
import HoldfastRaft

extension Replica {
    /// Proposes batches that replace others, in a log entry of their own. False if this node takes no proposals.
    func propose(
        _ replacement: Replacement, _ batches: [ByteSlice], waiter: any ProposalWaiter, ticket: UInt64
    ) -> Bool {
        sealTurn()
        guard admission != nil, case .accepted(let position, _) = raft.propose(count: 1) else { return false }
        waiters.add(.init(index: position.index, ticket: ticket, target: waiter))
        appendOwn(kind: .command, payload: [Command.records(.replace(replacement)).encode()] + batches, at: position)
        metrics.rewrittenBytes += UInt64(batches.reduce(0) { $0 + $1.count })
        drain()
        return true
    }
}
