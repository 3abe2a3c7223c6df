import HoldfastAccess
import HoldfastBroker
import HoldfastNode
import HoldfastOperations

/// Queries about the leader's state that is not applied yet.
extension GatewayHub {
    /// Whether this node leads and accepts commands. This begins later than `Replica.isLeader`.
    package var isActiveLeader: Bool { replica.leader != nil }

    /// Whether `transaction` is open, counting the entries that are not applied yet. False on other nodes.
    package func isOpen(_ transaction: Transaction) -> Bool { replica.leader?.isOpen(transaction) ?? false }

    /// Whether the end of this producer's transaction is proposed but not applied yet.
    package func isEndingTransaction(of producer: Int64) -> Bool {
        replica.leader?.isEndingTransaction(of: producer) ?? false
    }

    /// Result that `submit` would have for `command` now. Nothing changes. Call it from a scan, which pays for it.
    package func preview(_ command: Command, for permissions: Permissions) -> ApplyResult {
        do { try permissions.require(command) } catch { return .refused(error) }
        do { try replica.requireBucket(for: command) } catch { return .refused(error) }
        do { _ = try proposer.rules?.reviewed(command, for: permissions) } catch { return .refused(error) }
        // A preview may copy the table that the command changes.
        scans.charge(4 * Steps.command + broker.reach(of: command))
        let refusal = replica.quotas.refusal(of: command, by: permissions.client.principal)
        return refusal.map { .refused($0) } ?? broker.preview(command)
    }
}
