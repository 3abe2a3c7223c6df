/// Amounts of one resource that are in use.
package struct ResourceUse: Sendable {
    /// Amount of all owners together.
    package var total = 0
    /// Amount of the owner who asks for more.
    package var own = 0

    package init(total: Int = 0, own: Int = 0) {
        self.total = total
        self.own = own
    }

    package mutating func add(_ tally: Tally<Principal>, for owner: Principal) {
        if tally.total != 0 {
            total = total + tally.total
            own = own + tally[owner]
        }
    }
}

/// The limit of each resource, and the rule that gives each owner a quota of it.
///
/// An owner may use at most as much as stays free. So the first owner can get half of a limit, the second a quarter,
/// and so on. Another owner always finds room (dynamic thresholds; Choudhury and Hahne, 1998).
///
/// The leader checks the limits before it proposes. So `Broker.apply` needs none, and nodes may have different ones.
package struct ResourceLimits: Sendable {
    private var limits = Resource.allCases.map(\.definition.defaultLimit)
    /// Whether access rules are enforced. If not, the anonymous user and the operator may use all of a limit.
    package var areRulesEnforced = false

    package init() {}

    package subscript(resource: Resource) -> Int {
        get { limits[Int(resource.rawValue)] }
        set { limits[Int(resource.rawValue)] = newValue }
    }

    /// Whether `owner` has a quota, and so gets only a part of each limit.
    package func hasQuota(_ owner: Principal) -> Bool { areRulesEnforced || owner != .anonymous && owner != .cluster }

    /// Largest amount that `owner` may have, while the others keep theirs.
    package func quota(of resource: Resource, for owner: Principal, _ use: ResourceUse) -> Int {
        let rest = max(self[resource] - (use.total - use.own), 0)
        return hasQuota(owner) ? (rest + 1) / 2 : rest
    }

    /// Error if `owner` may not add `amount` to the resource; otherwise nil.
    package func refusal(_ amount: Int, of resource: Resource, for owner: Principal, _ use: ResourceUse) -> BrokerError?
    {
        if amount <= 0 || amount <= quota(of: resource, for: owner, use) - use.own { return nil }
        return .exhausted(resource, limit: self[resource], isQuota: hasQuota(owner))
    }
}
