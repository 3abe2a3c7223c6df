import HoldfastBroker

/// One owner's amounts in the `Ledger`, for resources that change with each message. The holder keeps the reference, so
/// a change needs no lookup. The amounts exclude the replicated tables. A holder frees all that it adds.
package final class QuotaUsage {
    package let owner: Principal
    var amounts = Resource.allCases.map { _ in 0 }
    private let ledger: Ledger

    init(_ owner: Principal, in ledger: Ledger) {
        self.owner = owner
        self.ledger = ledger
    }

    deinit { ledger.held[owner] = nil }

    package subscript(resource: Resource) -> Int { amounts[Int(resource.rawValue)] }

    /// Whether the owner has a quota, and so gets only a part of each limit.
    package var hasQuota: Bool { ledger.limits.hasQuota(owner) }

    /// Charges `amount` without a check. A negative value frees it.
    package func add(_ amount: Int, of resource: Resource) {
        amounts[Int(resource.rawValue)] += amount
        ledger.heldTotals[Int(resource.rawValue)] += amount
    }

    /// Whether all owners together have less than an eighth of the limit. Each then has less than a third of its quota.
    /// This is much cheaper than `quota`.
    package func isAmple(_ resource: Resource) -> Bool { ledger.localTotal(of: resource) < ledger.limits[resource] / 8 }

    /// Largest amount that the owner may have now.
    package func quota(of resource: Resource) -> Int {
        ledger.limits.quota(
            of: resource, for: owner, .init(total: ledger.localTotal(of: resource), own: self[resource]))
    }

    /// Amount that the owner may still add; negative above the quota.
    package func room(for resource: Resource) -> Int { quota(of: resource) - self[resource] }
}
