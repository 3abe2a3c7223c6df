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
    }

    var state = State()
    var appliedIndex: UInt64 = 0

    func apply(_ entry: LogEntry) -> ApplyEffect {
        if entry.kind.isCommand { state.sum += UInt64(entry.payload[0][0]) }
        return ApplyEffect(steps: 1)
    }

    func term(at index: UInt64) -> UInt64? { nil }
}

/// Takes requests for a `Counter`, and acknowledges each one once a quorum has persisted it.
final class CounterService: ReplicaOwner {
    enum Response: Equatable {
        case acknowledged(sum: UInt64)
        case notLeader
        /// Leadership ended before the commit. The next leader may or may not have the request.
        case outcomeUnknown
    }

    private let replica: RaftReplica
    private let counter: Counter
    /// Requests that are in the log and not committed yet, by log index.
    private var pending: [UInt64: (Response) -> Void] = [:]

    init(_ replica: RaftReplica, _ counter: Counter) {
        self.replica = replica
        self.counter = counter
    }

    func add(_ amount: UInt8, respond: @escaping (Response) -> Void) {
        guard let index = replica.leader?.append(payload: { _ in [ByteSlice([amount])] }) else {
            return respond(.notLeader)
        }
        pending[index] = respond
    }

    /// An entry is applied only after a quorum has synced it to disk.
    func onApplied(_ entry: LogEntry, _ proposal: PendingProposals.Proposal?) {
        pending.removeValue(forKey: entry.index)?(.acknowledged(sum: counter.state.sum))
    }

    /// Fails all pending requests, because the next leader may commit other entries at their indexes.
    func onLeadershipEnded(notifiesWaiters: Bool) {
        for respond in exchange(&pending, with: [:]).values where notifiesWaiters { respond(.outcomeUnknown) }
    }

    var commandAfterLoss: ByteSlice? { nil }
}

@Test func aRequestIsAcknowledgedOnceAQuorumHasPersistedIt() throws {
    let cluster = try TestCluster(ReplicationSettings(), makeMachine: Counter.init, makeOwner: CounterService.init)
    let leader = try cluster.leader()
    let followers = cluster.nodes.filter { $0.id != leader.id }
    let service = try #require(leader.owner as? CounterService)
    var responses: [CounterService.Response] = []

    // The followers receive the entry, but only the leader's disk has it.
    cluster.stalledDisks = Set(followers.map(\.id))
    service.add(7) { responses.append($0) }
    let index = leader.log.lastIndex
    try cluster.run(for: .milliseconds(500))
    #expect(cluster.nodes.allSatisfy { $0.log.lastIndex >= index })
    #expect(cluster.nodes.filter { $0.flushedIndex >= index }.map(\.id) == [leader.id])
    #expect(responses.isEmpty)

    // One follower syncs the entry, and completes the quorum.
    cluster.stalledDisks.remove(followers[0].id)
    try cluster.run { !responses.isEmpty }
    #expect(responses == [.acknowledged(sum: 7)])
    #expect(followers.map { $0.flushedIndex >= index } == [true, false])

    // A leader that is cut off acknowledges nothing. It steps down, and fails the request.
    responses = []
    cluster.stalledDisks = []
    cluster.isolatedNodes = [leader.id]
    service.add(1) { responses.append($0) }
    try cluster.run { !responses.isEmpty }
    service.add(1) { responses.append($0) }
    #expect(responses == [.outcomeUnknown, .notLeader])

    // The next leader has the acknowledged request.
    let successor = try #require(try cluster.leader().owner as? CounterService)
    successor.add(2) { responses.append($0) }
    try cluster.run { responses.last == .acknowledged(sum: 9) }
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
