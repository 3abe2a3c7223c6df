import HoldfastAccess
import HoldfastBroker
import HoldfastNode
import HoldfastOperations

/// The grant of one append, and the client who pays for it.
struct AppendPermit {
    private let grant: Grant
    /// Topic for which the records are meant. They may first wait in an internal queue.
    private let topic: UInt32
    let payer: Permissions

    /// `payer` counts only if the grant is the node's own.
    init(_ grant: Grant, to target: PartitionKey, by payer: Permissions? = nil) {
        self.grant = grant
        topic = target.topic
        self.payer = grant.permissions.isNode ? payer ?? grant.permissions : grant.permissions
    }

    var quotaUsage: QuotaUsage? { payer.quotaUsage }

    /// Nil if the payer has used no password or key.
    var login: Login? { payer.client.credential.map { Login(user: payer.client.user, credential: $0) } }

    /// Error unless the grant allows the append now.
    var refusal: OperationError? { grant.refusal(.write, onTopic: topic).map(OperationError.refused) }

    /// Returns `refusal`. If there is none, this charges `bytes` to the payer's rate quota.
    func charge(bytes: @autoclosure () -> Int) -> OperationError? {
        if let refusal { return refusal }
        payer.charge(.producerByteRate, bytes: bytes())
        return nil
    }
}
