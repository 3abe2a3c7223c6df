import HoldfastBroker

/// One owner's amounts in the `QuotaTable`, for resources that change with each message. The holder keeps the
/// reference, so a change needs no lookup. The amounts exclude the replicated tables. A holder frees all that it adds.
package final class QuotaUsage {
    package let owner: Principal
    var amounts = Resource.allCases.map { _ in 0 }
    private let quotas: QuotaTable

    init(_ owner: Principal, in quotas: QuotaTable) {
        self.owner = owner
        self.quotas = quotas
    }

    deinit { quotas.held[owner] = nil }

    package subscript(resource: Resource) -> Int { amounts[Int(resource.rawValue)] }

    /// Whether the owner has a quota, and so gets only a part of each limit.
    package var hasQuota: Bool { quotas.limits.hasQuota(owner) }

    /// Charges `amount` without a check. A negative value frees it.
    package func add(_ amount: Int, of resource: Resource) {
        amounts[Int(resource.rawValue)] += amount
        quotas.heldTotals[Int(resource.rawValue)] += amount
    }

    /// Whether all owners together have less than an eighth of the limit. Each then has less than a third of its quota.
    /// This is much cheaper than `quota`.
    package func isAmple(_ resource: Resource) -> Bool { quotas.localTotal(of: resource) < quotas.limits[resource] / 8 }

    /// Largest amount that the owner may have now.
    package func quota(of resource: Resource) -> Int {
        quotas.limits.quota(
            of: resource, for: owner, .init(total: quotas.localTotal(of: resource), own: self[resource]))
    }

    /// Amount that the owner may still add; negative above the quota.
    package func room(for resource: Resource) -> Int { quota(of: resource) - self[resource] }
}
