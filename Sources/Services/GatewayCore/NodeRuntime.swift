import HoldfastBroker
import HoldfastNode

/// A node together with its gateways, as an event loop drives it. Server, spool, simulator and tests all use this type,
/// so they wire the parts alike and call them in the same order.
package final class NodeRuntime {
    package let node: Node
    /// Hub of the gateways; nil until `serveClients` is called.
    package private(set) var hub: GatewayHub?
    /// Called when the node's role or its leader has changed, after the gateways have been told.
    package var onRoleChange: RoleChangeHandler?

    private var ticks = 0
    private var ticksPerGatewayTick = 1

    package init(_ node: Node) { self.node = node }

    /// Creates the hub, and passes the replica's events on to it. Call it at most once, and then create the gateways.
    /// - Parameter ticksPerGatewayTick: Number of calls of `tick` between two checks of the gateways' deadlines.
    package func serveClients(_ settings: GatewaySettings, ticksPerGatewayTick: Int = 1) -> GatewayHub {
        let hub = GatewayHub(node: node, settings: settings)
        node.replica.brokerCallbacks.onApplied = { [unowned hub] in hub.onApplied($0) }
        node.replica.brokerCallbacks.onRemoteSegmentLoaded = { [unowned hub] in
            hub.onApplied(BrokerChanges(partition: $0))
        }
        node.replica.callbacks.onRoleChange = { [unowned self, unowned hub] change in
            hub.onRoleChange()
            onRoleChange?(change)
        }
        self.hub = hub
        self.ticksPerGatewayTick = ticksPerGatewayTick
        return hub
    }

    /// Advances the timers of the node and its gateways. Call it every `NodeSettings.tickMilliseconds`.
    package func tick() {
        ticks += 1
        node.tick()
        if ticks % ticksPerGatewayTick == 0 { hub?.tick() }
    }

    /// Finishes a turn of the event loop: the node proposes the records that it has collected, and the gateways send
    /// their responses. If `isCutShort` is set in the result, another turn must follow soon.
    @discardableResult package func endTurn() -> TurnWork {
        node.endTurn()
        hub?.endTurn()
        let work = node.renewBudget()
        return hub?.scans.hasWork == true ? TurnWork(steps: work.steps, isCutShort: true) : work
    }
}
