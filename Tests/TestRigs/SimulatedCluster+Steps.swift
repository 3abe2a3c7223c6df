import HoldfastLogStore
import HoldfastPorts
import HoldfastRaft
import HoldfastReplication
import HoldfastSimulatedIO
import HoldfastTestCluster
import Testing

@testable import HoldfastNode

extension SimulatedCluster.Member {
    /// Segment file and place of an entry, on a running node.
    func place(of index: UInt64) throws -> (path: String, at: EntryLocation) {
        let location = try #require(node?.replica.log.location(of: index))
        let firsts = try disk.list("group-0").compactMap {
            $0.name.hasSuffix(".log") ? UInt64($0.name.dropLast(4)) : nil
        }
        let digits = String(try #require(firsts.last { $0 <= index }))
        return ("group-0/" + String(repeating: "0", count: 20 - digits.count) + digits + ".log", location)
    }
}

extension SimulatedCluster {
    func restart(_ member: Member, losesPower: Bool = true) throws {
        crash(member, losesPower: losesPower)
        try start(member)
    }

    /// Starts the `stopped` nodes, waits until `member` reports a possible loss, and accepts it there.
    func acceptLoss(at member: Member, starting stopped: [Member]) throws {
        for member in stopped { try start(member) }
        let replica = try #require(member.node?.replica)
        try #require(run(until: { replica.raft.possibleLoss != nil }))
        replica.acceptLoss()
    }

    /// Like `run(until:)`, but checks `condition` after each step, so that it can stop in the middle of a tick.
    func step(until condition: () -> Bool) throws {
        for _ in 0..<100_000 where !condition() && !step() { tick() }
        try #require(condition())
    }
}
