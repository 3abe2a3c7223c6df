import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastNode

/// Reports of this node's `Ledger`.
extension AdminHandler {
    /// Adds the use of each resource. The metrics name no user, because they may be open to everybody.
    func addLedgerMetrics(to page: inout MetricsPage) {
        let usages = Resource.allCases.map { (resource: $0, usage: replica.ledger.usage(of: $0)) }
        func add(_ name: String, _ help: String, _ value: (Resource, Tally<Principal>) -> Int) {
            for (resource, usage) in usages {
                page.gauge(name, help, value(resource, usage), labels: "resource=\"\(resource.definition.name)\"")
            }
        }
        add("holdfast_resource_limit", "limit of a table that clients fill") { resource, _ in
            replica.ledger.limits[resource]
        }
        add("holdfast_resource_used", "amount that all users have of it") { _, usage in usage.total }
        add("holdfast_resource_largest_use", "largest amount of one user") { _, usage in
            usage.owners.map { usage[$0] }.max() ?? 0
        }
    }

    func listLimits(_ parameters: inout Parameters, _ respond: @escaping Responder) throws(AdminError) {
        try parameters.finish()
        let rows = Resource.allCases.map { resource -> Document in
            let (definition, usage) = (resource.definition, replica.ledger.usage(of: resource))
            let largest = usage.owners.sorted { usage[$0] > usage[$1] }.prefix(10).map { owner -> Document in
                ["owner": owner.text, "used": usage[owner]]
            }
            return [
                "name": definition.name, "contents": definition.contents, "scope": definition.scope.rawValue,
                "unit": definition.unit.rawValue, "limit": replica.ledger.limits[resource], "used": usage.total,
                "largestOwners": largest,
            ]
        }
        respond((["limits": rows] as Document).response)
    }
}
