import HoldfastLogStore
import HoldfastNode
import HoldfastRaft
import HoldfastSimulatedIO

/// Run in which all three nodes stop in the middle of their writes: first by `kill -9`, then by a power failure. Each
/// time, two random nodes return first. All three must always elect a leader, and two must do so after `kill -9`.
package struct PowerFailureRun {
    /// First violation; nil if there is none.
    package private(set) var violation: String?
    /// Whether two nodes have elected a leader after the power failure.
    package private(set) var areTwoEnough = false

    /// Executes the run.
    package init(seed: UInt64, trace: ((UInt64, String, String, String) -> Void)? = nil) {
        do {
            let nodes = try BareCluster(seed: seed, initialVoters: 3, trace: trace)
            defer { nodes.stopAll() }
            guard try Self.interrupt(nodes, losesPower: false) else {
                throw ViolationError("I17: two nodes elect no leader after kill -9")
            }
            areTwoEnough = try Self.interrupt(nodes, losesPower: true)
        } catch {
            violation = "\(error)"
        }
    }

    /// Stops all nodes under load, and starts them again. Returns whether two were enough.
    private static func interrupt(_ nodes: BareCluster, losesPower: Bool) throws -> Bool {
        _ = try nodes.run { nodes.cluster.leader != nil }
        for _ in 0..<nodes.random.below(40) {
            nodes.write()
            try nodes.tick()
        }
        // An append takes three calls: the write, the sync and the hint.
        for machine in nodes.machines { machine.disk.callsUntilPowerLoss = 1 + nodes.random.below(6) }
        for _ in 0..<2 { nodes.write() }
        try nodes.tick()
        for machine in nodes.machines { nodes.stop(machine, losesPower: losesPower) }
        let order = nodes.machines.shuffled(using: &nodes.random)
        for machine in order.prefix(2) { try nodes.start(machine) }
        let areTwoEnough = try nodes.run { nodes.cluster.leader != nil }
        try nodes.start(order[2])
        guard try nodes.run(until: { nodes.cluster.leader != nil && !nodes.replicas.contains(where: \.isRejoining) })
        else { throw ViolationError("I17: all nodes are back, but the cluster does not recover") }
        return areTwoEnough
    }
}
