import HoldfastBytes
import HoldfastLogStore
import HoldfastReplication
import Testing

/// A state machine whose commands are numbers, which it adds up.
final class Counter: StateMachine {
    struct State: ReplicatedState {
        var sum: UInt64 = 0

        init() {}
        init(snapshot: ByteSlice) throws(DecodeError) {
            var reader = ByteReader(snapshot)
            sum = try reader.uint64()
        }

        func encodeSnapshot() -> [ByteSlice] {
            var writer = ByteWriter()
            writer.uint64(sum)
            return [writer.finish()]
        }

        /// The sum needs no old entry, so each snapshot lets the log shrink.
        var lowestLiveIndex: UInt64? { nil }
        var digestFormat: UInt32 { 1 }
        func measuredDigest() -> (digest: UInt64, byteCount: Int) { (sum, 8) }
    }

    var state = State()
    var appliedIndex: UInt64 = 0
    var level = ClusterLevel.first
    var clock: Int64 { 0 }

    func apply(_ entry: LogEntry) -> ApplyEffect {
        if entry.kind.isCommand { state.sum += UInt64(entry.payload[0][0]) }
        return ApplyEffect(steps: 1)
    }

    func term(at index: UInt64) -> UInt64? { nil }
}

@Test func aCounterSurvivesFailoverSnapshotAndRepair() throws {
    var settings = ReplicationSettings()
    settings.log.segmentBytes = 16 << 10
    settings.snapshotIntervalEntries = 50
    settings.maximumFollowerLagEntries = 10
    let cluster = try TestCluster(settings, makeMachine: Counter.init)

    @discardableResult func add(_ amount: UInt8) throws -> UInt64 {
        let index = try #require(try cluster.leader().replica.leader?.append { _ in [ByteSlice([amount])] })
        try cluster.run { cluster.nodes.allSatisfy { $0.machine.appliedIndex >= index } }
        return index
    }
    var sums: [UInt64] { cluster.nodes.map(\.machine.state.sum) }

    try add(7)
    #expect(sums == [7, 7, 7])

    // Failover: the other two nodes elect a leader, and go on.
    let old = try cluster.leader()
    cluster.crash(old)
    for _ in 0..<200 { try add(1) }
    #expect(sums == [207, 207])

    // Snapshot: the new leader deletes entries that the old one lacks, so it must send its state.
    try cluster.run { try cluster.leader().log.firstIndex > old.log.lastIndex + 1 }
    let restarted = try cluster.start(on: old.disk)
    try cluster.run { sums == [207, 207, 207] }

    // Repair: the scrubber finds a flipped bit, and a peer sends a copy. A restart applies the entry again.
    try restarted.damage(entry: add(3))
    try cluster.run { restarted.replica.context.metrics.repairedEntries == 1 }
    cluster.crash(restarted)
    try cluster.start(on: old.disk)
    try cluster.run { sums == [210, 210, 210] }
}
