import HoldfastBroker
import HoldfastNode
import HoldfastOperations

/// Memory of a node's appends and calls that have no result yet. At half of a user's memory quota, its sessions stop
/// reading. Each session may still read one more request, so requests are refused only when the whole quota is used.
final class ProxyBudget {
    /// Memory that each append or call needs besides its bytes, in bytes.
    private static let overheadBytes = 512

    private let quotas: QuotaTable
    /// Quota usage of the node's own requests. They serve all users, and have limits of their own, so no quota applies.
    private let node: QuotaUsage
    /// Users that have exceeded half of their quota, and have not fallen to three quarters of that since.
    private var full: [QuotaUsage] = []

    init(_ quotas: QuotaTable) {
        self.quotas = quotas
        node = quotas.quotaUsage(of: .cluster)
    }

    var bytes: Int { quotas.localTotal(of: .proxyMemory) }

    private var freeBytes: Int { quotas.limits[.proxyMemory] - bytes }

    func isFull(for usage: QuotaUsage) -> Bool { full.contains { $0 === usage } }

    /// Counts a request of `size` bytes that needs `extra` more in memory, or returns why it is refused. A lack of
    /// memory refuses it only if `mayRefuse`. A nil `usage` is the node's.
    func take(_ size: Int, extra: Int = 0, for usage: QuotaUsage?, mayRefuse: Bool) -> OperationError? {
        let maximum = ProxyMessage.maximumPayloadBytes
        if size > maximum { return .refused(.messageTooLarge(size: size, limit: maximum)) }
        if mayRefuse, !node.isAmple(.proxyMemory), usage?.room(for: .proxyMemory) ?? freeBytes <= 0 {
            return .refused(.entryFull)
        }
        (usage ?? node).add(size + extra + Self.overheadBytes, of: .proxyMemory)
        if let usage, !usage.isAmple(.proxyMemory), usage[.proxyMemory] > usage.quota(of: .proxyMemory) / 2,
            !isFull(for: usage)
        {
            full.append(usage)
        }
        return nil
    }

    func release(_ size: Int, extra: Int = 0, for usage: QuotaUsage?) {
        (usage ?? node).add(-size - extra - Self.overheadBytes, of: .proxyMemory)
    }

    /// Ends `isFull` for the users that have enough free memory again. Returns whether there were any.
    func recover() -> Bool {
        let count = full.count
        full.removeAll { $0[.proxyMemory] <= $0.quota(of: .proxyMemory) / 8 * 3 }
        return full.count < count
    }
}
