import HoldfastBackup
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastLeaderProxy
import HoldfastListeners
import HoldfastNode
import HoldfastPorts
import HoldfastQueueSessions
import HoldfastRaft
import HoldfastSystemIO

/// Stops a node in order. First it drains: it serves until the clients that follow routes have moved to other nodes.
/// Then it accepts no more connections, transfers leadership, closes its clients and flushes its log.
/// Finally it uploads what the backup lacks.
final class GracefulShutdown {
    /// Maximum time to wait for another node to take over leadership.
    private static let transferTimeout = Duration.seconds(3)
    /// Time to keep connections open after leadership has moved. A producer sends its next request within this time,
    /// and the response names the new leader. Otherwise, librdkafka may pause for one or two seconds.
    private static let gracePeriod = Duration.milliseconds(300)
    /// Maximum time to wait for the commit of the closed sessions' publishes and acks.
    private static let commitTimeout = Duration.seconds(3)
    /// Maximum time to wait for the bucket.
    private static let uploadTimeout = Duration.seconds(5)

    private let node: Node
    private let proxy: LeaderProxy
    private let gateways: [any Gateway]
    private let drainTime: () -> Duration
    private let dismissClients: (any Gateway) -> Void
    private let closeDrainingClients: () -> Void
    private let listeners: ClientListeners
    private let loop: EventLoop
    private let queue: SystemDiskQueue
    private let logger: LineLogger
    private let closeOtherPorts: () -> Void

    /// Time of the first signal; nil unless the node drains.
    private var drainingSince: Instant?
    /// Time at which the node has ceased to serve; nil while it serves or drains.
    private var startedAt: Instant?
    private var wasLeader = false
    /// Time until which a former leader redirects its clients; nil until redirection begins.
    private var redirectDeadline: Instant?
    /// Time until which clients may finish the closing handshake; nil until their sessions are closed.
    private var closeDeadline: Instant?
    /// Whether clients and peers are disconnected, so that the log receives nothing more.
    private var isDisconnected = false
    /// Deadline for committing the closed sessions' publishes and acks. It is lazy, so it counts from the first read.
    private lazy var commitDeadline = loop.now + Self.commitTimeout
    /// Deadline for the last backup upload. It is lazy, so it counts from the first read.
    private lazy var uploadDeadline = loop.now + Self.uploadTimeout

    /// `closeOtherPorts` closes the admin port and the links to the other nodes.
    init(
        _ hub: GatewayHub, _ listeners: ClientListeners, _ loop: EventLoop, _ queue: SystemDiskQueue,
        _ logger: LineLogger, closeOtherPorts: @escaping () -> Void
    ) {
        node = hub.node
        proxy = hub.proxy
        gateways = hub.gateways
        drainTime = { hub.drainTime }
        dismissClients = hub.dismissClients
        closeDrainingClients = hub.closeDrainingClients
        self.listeners = listeners
        self.loop = loop
        self.queue = queue
        self.logger = logger
        self.closeOtherPorts = closeOtherPorts
    }

    var hasBegun: Bool { drainingSince != nil || startedAt != nil }

    /// Handles a stop signal. The first one starts draining, and a second one skips the rest of the drain time.
    func onSignal() {
        guard !hasBegun, drainTime() > .zero else { return begin() }
        drainingSince = loop.now
        logger.info(
            "draining: serving until clients have moved; a second signal stops the node at once",
            ["at-most-ms": drainTime().wholeMilliseconds])
        node.router.beginLeaving()
    }

    /// Stops the node without draining.
    func begin() {
        guard startedAt == nil else { return }
        startedAt = loop.now
        drainingSince = nil
        wasLeader = node.replica.isLeader
        logger.info("stopping", ["leader": wasLeader ? "yes" : "no"])
        if node.replica.membership.isNeededForMajority { warnOfLostMajority() }
        listeners.close()
        for gateway in gateways { gateway.onStopping() }
        node.beginStop()
    }

    private func warnOfLostMajority() {
        let missing = node.replica.membership.voterStatus?.behind.map(\.description).joined(separator: ",")
        logger.warning(
            "the cluster has no working majority without this node", ["unreachable-or-behind": missing ?? "unknown"])
    }

    /// Takes the next step of the shutdown if it is due, and stops the event loop after the last one.
    func tick() {
        if let drainingSince, loop.now - drainingSince >= drainTime() { begin() }
        guard let startedAt else { return }
        let replica = node.replica
        let isTimedOut = loop.now - startedAt > Self.transferTimeout
        replica.syncLog()
        guard redirectClients() || isTimedOut || replica.raft.membership.voters.count == 1 else { return }
        guard queue.pendingBatches == 0 || isTimedOut else { return }
        if !isDisconnected {
            // Requests on their way to the leader get their responses first. Otherwise clients would retry them.
            if closeDeadline == nil, proxy.pendingBytes > 0, replica.leaderID != nil, !isTimedOut { return }
            guard closeSessions() else { return }
            closeDrainingClients()
            // Publishes and acks of the closed sessions still reach the leader.
            if proxy.queues.count > 0, loop.now < commitDeadline, replica.leaderID != nil || !isTimedOut { return }
            if replica.continuousBackup?.awaitsFirstUpload == true {
                if replica.leaderID != nil, loop.now - startedAt < Self.uploadTimeout { return }
                logger.warning("the backup may be missing the newest entries until a leader uploads them")
            }
            if case let count = proxy.queues.unconfirmedCount, count > 0 {
                logger.warning("messages without confirms may be lost: no leader has stored them", ["messages": count])
            }
            isDisconnected = true
            listeners.closeConnections("shutting down")
            closeOtherPorts()
            replica.saveFlushedMark()
            replica.rewriteMissingFiles()
        }
        guard queue.pendingBatches == 0 || isTimedOut else { return }
        if finishBackup() { loop.stop() }
    }

    /// Returns true once the bucket has this node's last entries, or the time for that is over.
    private func finishBackup() -> Bool {
        if node.replica.continuousBackup?.finalUpload.advance() != false { return true }
        if loop.now < uploadDeadline { return false }
        logger.warning(
            "the last upload timed out; the backup is missing the newest entries until a leader uploads them")
        return true
    }

    /// Starts the grace period once leadership has moved. Returns true when this node no longer leads and that period,
    /// in which clients learn of the new leader, is over.
    private func redirectClients() -> Bool {
        if node.replica.isLeader || node.replica.isTransferringLeadership { return false }
        if redirectDeadline == nil, wasLeader, hasClients(.redirectClients) {
            redirectDeadline = loop.now + Self.gracePeriod
        }
        return loop.now >= redirectDeadline ?? .zero
    }

    /// Begins the closing handshake for protocols that have one. Returns true once it has finished or timed out.
    private func closeSessions() -> Bool {
        if closeDeadline == nil {
            closeDeadline = loop.now + Self.gracePeriod
            for gateway in gateways(thatStopBy: .closeSessions) { dismissClients(gateway) }
        }
        return !hasClients(.closeSessions) || loop.now >= closeDeadline ?? .zero
    }

    private func gateways(thatStopBy shutdown: GatewayDescriptor.Shutdown) -> [any Gateway] {
        gateways.filter { $0.descriptor.shutdown == shutdown }
    }

    private func hasClients(_ shutdown: GatewayDescriptor.Shutdown) -> Bool {
        gateways(thatStopBy: shutdown).contains { listeners.connectionCount(of: $0) > 0 }
    }
}
