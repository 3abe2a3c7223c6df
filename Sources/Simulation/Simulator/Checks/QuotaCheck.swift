import HoldfastBroker
import HoldfastBytes

/// Checks of the replicated part of the quota table. Each returns the violation, or nil.
enum QuotaCheck {
    /// Compares the running sums with a new count of the tables. A restored state makes that count.
    static func recount(_ broker: Broker) -> String? {
        var snapshot = ByteWriter()
        for piece in broker.encodeSnapshot() { snapshot.bytes(piece) }
        let restored: Broker
        do { restored = try Broker(snapshot: snapshot.finish()) } catch {
            return "the state cannot be restored: \(error)"
        }
        for resource in Resource.allCases where resource != .routing || !broker.routing.bindings.needsSweep {
            let kept = broker.usage(of: resource)
            let counted = restored.usage(of: resource)
            if kept == counted { continue }
            return "the quota table has \(kept.total) for \(resource), and the tables have \(counted.total)"
        }
        return nil
    }

    /// Checks that the intruder has at most half of a limit, and that each of `others` has room for `piece` more.
    static func quotas(
        of resource: Resource, _ usage: Tally<Principal>, _ limits: ResourceLimits, intruder: Principal,
        others: [Principal], piece: Int
    ) -> String? {
        if usage[intruder] > (limits[resource] + 1) / 2 {
            return "\(intruder) has \(usage[intruder]) of \(limits[resource]) for \(resource)"
        }
        let refused = others.first {
            limits.refusal(piece, of: resource, for: $0, ResourceUse(total: usage.total, own: usage[$0])) != nil
        }
        return refused.map { "\($0) has no room for \(resource)" }
    }
}
