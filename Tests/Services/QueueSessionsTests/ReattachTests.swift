import HoldfastAccess
import HoldfastBroker
import HoldfastBytes
import HoldfastNode
import HoldfastPorts
import HoldfastQueues
import HoldfastRecords
import Testing

@testable import HoldfastQueueSessions

/// Stands in for the node, the pipe to the leader and the protocol. So the tests need no node.
private final class Surroundings: SessionHost, SessionPipe, Entropy, QueueSessionDelegate, QueueChannelDelegate {
    let level = ClusterLevel.highest
    /// Sizes of the batches of publishes that were sent to a leader.
    var batches: [Int] = []
    var results: [PublishResult] = []
    var failure: String?
    var discarded = 0

    let isStopping = false
    let hasStoredSessions = false
    func connect() {}
    func whenApplied(_ index: UInt64, _ body: @escaping () -> Void) { body() }
    func next() -> UInt64 { 1 }

    let peer = NodeID(1)
    let isOpen = true
    let hasRoom = true
    let hasInput = false
    let backlogBytes = 0
    let lastHeard = Instant.zero
    func nextOfSessions() -> SessionMessage? { nil }
    func markDue() {}
    func close() {}

    func write(_ message: SessionMessage) {
        guard case .commands(_, let commands, _) = message else { return }
        for case .operation(_, _, .publish(let batch)) in commands { batches.append(batch.count) }
    }

    let deliveryCapacity = 0
    let isConfirming = true
    let reachesClient = true
    func onOpened() {}
    func onProgress() {}
    func onEnded(failure: String?, abandoned: Int) { self.failure = failure }
    func onPublished(_ count: Int, _ result: PublishResult) { results += repeatElement(result, count: count) }
    func onDiscarded(_ count: Int) { discarded += count }
    func onUnrouted(_ publish: (message: RoutableMessage, options: PublishOptions)) {}
    func onFailed(_ refusal: QueueRefusal, inCommit: Bool) {}
    func onDelivery(_ delivery: ChannelDelivery, for subscription: ChannelConsumer) {}
    func onCancelled(_ subscription: ChannelConsumer) {}
    func onTimedOut(milliseconds: Int64) {}
}

/// Each test begins with a session that has sent three publishes, and has then lost its leader.
@Suite struct ReattachTests {
    private let world = Surroundings()
    private let sessions: QueueSessions
    private let session: QueueSession

    init() {
        sessions = QueueSessions(host: world, entropy: world, timeouts: SessionTimeouts(), maximumBytes: 1 << 20)
        let client = ClientIdentity(principal: .anonymous, host: "", listener: ClientListener(name: "test"))
        session = sessions.open(for: client, named: "", host: "/", outbox: nil, delegate: world)
        attach(lastOperation: 0)
        let channel = session.addChannel()
        channel.delegate = world
        let message = QueueMessage(exchange: "", routingKey: "q", properties: ByteSlice([0, 0]), body: ByteSlice([1]))
        for _ in 0..<3 { channel.publish(RoutableMessage(message), .confirmed) }
        sessions.send(over: world)
        sessions.onDisconnected()
    }

    private func attach(lastOperation: UInt64) {
        sessions.send(over: world)
        sessions.receive([.attached(lastOperation: lastOperation, [], accessIndex: 0)], for: session.id)
        sessions.send(over: world)
    }

    @Test func theNextLeaderGetsOnlyThePublishesThatHadNoEffect() {
        defer { withExtendedLifetime(self) { sessions.abandon() } }
        attach(lastOperation: 2)
        #expect(world.batches == [3, 1])
        #expect(world.results == [.accepted, .accepted])
        #expect(sessions.resumedCount == 1)
    }

    @Test func noSessionOutlivesAnAcceptedLoss() {
        defer { withExtendedLifetime(self) { sessions.abandon() } }
        sessions.onEntriesLost()
        attach(lastOperation: 0)
        #expect(world.batches == [3] && world.failure?.contains("accepted the loss") == true)
    }

    @Test func aSessionWithoutALeaderGivesUpItsPublishesAndThenEnds() {
        defer { withExtendedLifetime(self) { sessions.abandon() } }
        let timeouts = SessionTimeouts()
        sessions.tick(elapsed: timeouts.block)
        #expect(world.results == [.unknown, .unknown, .unknown])
        #expect(session.blockReason == .noLeader)
        #expect(sessions.pendingBytes == 0)
        #expect(world.failure == nil)
        sessions.tick(elapsed: timeouts.close - timeouts.block)
        #expect(world.failure == "this node has had no leader for 15 s")
        session.close()
        #expect(sessions.count == 0)
    }

    @Test func withoutAFinalStateOnlyUnsentPublishesAreKept() {
        defer { withExtendedLifetime(self) { sessions.abandon() } }
        attach(lastOperation: 3)
        let channel = session.addChannel()
        channel.delegate = world
        channel.isUnconfirmed = true
        channel.publish(RoutableMessage(.empty), [])
        sessions.send(over: world)
        sessions.onDisconnected()
        for _ in 0..<2 { channel.publish(RoutableMessage(.empty), []) }
        sessions.send(over: world)
        sessions.receive([.expired], for: session.id)
        session.close()
        #expect(world.discarded == 1 && sessions.unconfirmedCount == 2)
    }
}
