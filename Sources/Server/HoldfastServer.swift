import HoldfastAMQPGateway
import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastKafkaGateway
import HoldfastLogStore
import HoldfastNode
import HoldfastPorts
import HoldfastQueues
import HoldfastRaft
import HoldfastSystemIO

/// Running node: event loop, disk, links to the other nodes, client ports and admin port.
package final class HoldfastServer {
    let configuration: Configuration
    package let logger: LineLogger
    package let loop: EventLoop
    let queue: SystemDiskQueue
    package let disk: SystemDisk
    let links: PeerLinks
    let node: Node
    package let gateways: GatewayHub
    package let kafka: KafkaGateway
    let amqp: AMQPGateway
    let commitTimes = LogLinearHistogram()
    private(set) var clientListeners: ClientListeners?
    /// Set if this node is the store of a spool.
    package var spool: (any SpoolReporter)?
    private(set) var adminServer: HTTPServer?
    let adminGuard: AdminGuard
    private(set) lazy var api = AdminAPI(self)
    var adminRefusals = RefusalFilter()
    /// Requests that wait for the running count of all queues.
    var censusWaiters: [(QueueTotals?) -> Void] = []
    /// Makers of the answers that look at the whole state, by path.
    private(set) lazy var sharedWork = [
        "/metrics": SharedWork { [unowned self] in answerMetrics($0) },
        "/status": SharedWork { [unowned self] in answerStatus($0) },
        "/digest": SharedWork { [unowned self] in answerDigest($0) },
    ]
    /// Number of each host's requests to the admin port that are not answered yet.
    var openAdminRequests: [String: Int] = [:]
    /// Time of the request to stop; nil while the node serves.
    private var stoppingSince: Instant?
    private var hadLeadership = false
    /// Time until which a stopping leader keeps its clients connected; `zero` if not set.
    private var farewellEnd = Instant.zero
    /// Time until which AMQP clients may read that the node stops; nil until they are told.
    private var dismissalEnd: Instant?
    /// Whether clients and peers are disconnected, so that the log receives nothing more.
    private var isSealed = false
    var loggedMembership: Membership?
    private var exitCode: Int32 = 0

    /// Recovers the node from its data directory and opens its ports. Blocking.
    package init(_ configuration: Configuration) throws(ServerFault) {
        self.configuration = configuration
        logger = LineLogger(node: configuration.node.rawValue, level: configuration.logLevel)
        endProcess(on: Self.stopSignals)
        let parts = try Self.system { () throws(SystemError) in
            try ProcessMetrics.tuneMemory()
            return try EventLoop()
        }
        loop = parts
        do throws(SystemError) {
            try ProcessMetrics.raiseDescriptorLimit()
        } catch {
            logger.warning("the limit of open files stays as it is", ["reason": error.description])
        }
        let disk = try Self.disk { () throws(DiskFailure) in
            // A missing directory means a missing disk or a wrong path. Never create an empty one in its place.
            try SystemDisk(root: configuration.data, creating: false)
        }
        self.disk = disk
        queue = try Self.system { () throws(SystemError) in try SystemDiskQueue(loop: parts, disk: disk) }
        queue.onDeletionFailed = { [logger] in logger.warning("a file stays until the next start", ["error": "\($0)"]) }
        try Self.finishMending(disk, configuration, logger)
        let identity = try Self.identity(disk, configuration, logger)
        let key = try configuration.readKey()
        if key == nil {
            logger.warning("no cluster key: every process on this machine can act as a node", [
                "missing": "\(configuration.data)/\(ClusterKey.fileName)"
            ])
        }
        adminGuard = AdminGuard(key: key, configuration)
        links = try Self.openLinks(loop, identity, key, configuration, logger)
        let entropy = SystemEntropy()
        let environment = NodeEnvironment(
            settings: configuration.nodeSettings, disk: disk, queue: queue, transport: links, clock: loop,
            entropy: entropy, queueFactory: QueueEnvironment(clock: loop, entropy: entropy, format: queueMessageFormat))
        node = try Self.openNode(environment, identity, configuration, logger)
        var clients = configuration.gatewaySettings
        if let key { clients.access.decoySecret = key.decoySecret }
        gateways = GatewayHub(node: node, settings: clients)
        gateways.stopwatch = { SystemClock.now }
        kafka = KafkaGateway(gateways, settings: configuration.kafkaSettings)
        amqp = AMQPGateway(gateways, settings: configuration.amqpSettings)
        observe()
        try openDoors()
        refreshPeers()
        logUnreachableMembers()
        try Self.system { () throws(SystemError) in
            try loop.handleSignals(Self.stopSignals) { [unowned self] _ in self.beginStopping() }
        }
    }

    /// Serves until the node stops, and returns the exit code.
    package func run() -> Int32 {
        scheduleTick()
        scheduleGatewayTick()
        gateways.requestTurn = { [loop] in loop.soon {} }
        loop.onTurnEnd { [unowned self] in
            self.node.endTurn()
            self.gateways.endTurn()
            self.clientListeners?.memory.proceed()
            if self.node.renewBudget().isCutShort { self.loop.soon {} }
        }
        logger.info("serving", [
            "kafka": configuration.doors[0].listen, "peers": configuration.peerListen,
            "admin": configuration.adminListen, "amqp": clientListeners?.address(of: amqp)?.description ?? "off",
        ])
        loop.run()
        queue.shutDown()
        logger.finish()
        logger.info("stopped", ["exit": exitCode])
        return exitCode
    }

    private func scheduleTick() {
        let interval = Duration.milliseconds(node.settings.tickMilliseconds)
        loop.schedule(after: interval) { [unowned self] in
            self.node.tick()
            self.continueStopping()
            self.scheduleTick()
        }
    }

    private func scheduleGatewayTick() {
        loop.schedule(after: .milliseconds(50)) { [unowned self] in
            self.gateways.tick()
            self.logger.reportLeftOut()
            self.scheduleGatewayTick()
        }
    }

    private func openDoors() throws(ServerFault) {
        clientListeners = try ClientListeners(
            configuration, loop, files: queue, kafka: kafka, amqp: amqp, logger: logger)
        var admin = HTTPServerSettings(host: configuration.adminListen.host, port: configuration.adminListen.port)
        // A browser keeps up to six connections open.
        admin.maximumConnections = min(max((ProcessMetrics.descriptorLimit ?? 0) / 16, admin.maximumConnections), 512)
        admin.pathLimits = [AdminAPI.prefix + "/message/send": 64 << 10]
        adminServer = try Self.system { () throws(SystemError) in
            try HTTPServer(loop: loop, settings: admin, route: { [unowned self] in self.admitAdmin($0, $1) })
        }
    }
}

// MARK: - Stopping

extension HoldfastServer {
    /// SIGTERM and SIGINT.
    private static let stopSignals: [Int32] = [15, 2]
    /// Longest wait for another node to take over leadership.
    private static let handOverTimeout = Duration.seconds(3)
    /// Time to keep connections open after leadership has moved. A producer sends its next request
    /// within this time, and the answer names the new leader. Otherwise, librdkafka may pause for one or two seconds.
    private static let farewellTime = Duration.milliseconds(300)

    /// Begins an orderly stop: no new connections, leadership handed over, the log flushed, exit code 0.
    func beginStopping() {
        guard stoppingSince == nil else { return }
        stoppingSince = loop.now
        logger.info("stopping", ["leader": node.replica.isLeader ? "yes" : "no"])
        clientListeners?.close()
        hadLeadership = node.replica.isLeader
        node.beginHandOver()
    }

    /// Whether another node leads, and clients have had time to learn of it.
    private var isHandedOver: Bool {
        if node.replica.isLeader || node.replica.isHandingOver { return false }
        if farewellEnd == .zero, hadLeadership, clientListeners?.connectionCount(of: kafka) ?? 0 > 0 {
            farewellEnd = loop.now + Self.farewellTime
        }
        return loop.now >= farewellEnd
    }

    /// Has the sessions of this node's AMQP clients closed with code 320. Returns whether that is done.
    private func dismissAMQPClients() -> Bool {
        if dismissalEnd == nil {
            dismissalEnd = loop.now + Self.farewellTime
            gateways.dismissClients(of: amqp)
        }
        return clientListeners?.connectionCount(of: amqp) == 0 || loop.now >= dismissalEnd ?? .zero
    }

    private func continueStopping() {
        guard let since = stoppingSince else { return }
        let patienceIsOver = loop.now - since > Self.handOverTimeout
        node.replica.syncLog()
        guard isHandedOver || patienceIsOver || node.replica.raft.membership.voters.count == 1 else { return }
        guard queue.pendingBatches == 0 || patienceIsOver else { return }
        if !isSealed {
            guard dismissAMQPClients() else { return }
            isSealed = true
            clientListeners?.closeConnections("shutting down")
            adminServer?.close()
            links.shutDown()
            node.replica.saveFlushedMark()
        }
        guard queue.pendingBatches == 0 || patienceIsOver else { return }
        loop.stop()
    }

    /// Ends the process at once after a fault of the node, because the node's answers can no longer be trusted. If a
    /// new start cures the fault, the process starts again.
    private func stop(_ fault: NodeFault) {
        if fault.isCuredByStart || markDamage(fault) {
            if stoppingSince != nil {
                logger.info("stopped; the next start cures the fault", ["fault": fault.description])
                endProcess(code: 0)
            }
            logger.warning("node begins again", ["data": configuration.data, "reason": fault.description])
            restartProcess()
        }
        logger.error("node stops", ["data": configuration.data, "fault": fault.description])
        endProcess(code: 1)
    }
}

// MARK: - Putting together

extension HoldfastServer {
    private static func system<Result>(_ body: () throws(SystemError) -> Result) throws(ServerFault) -> Result {
        do {
            return try body()
        } catch {
            throw .system(error)
        }
    }

    private static func disk<Result>(_ body: () throws(DiskFailure) -> Result) throws(ServerFault) -> Result {
        do {
            return try body()
        } catch {
            throw .disk(error)
        }
    }

    private static func identity(
        _ disk: SystemDisk, _ configuration: Configuration, _ logger: LineLogger
    ) throws(ServerFault) -> NodeIdentity {
        let identity: NodeIdentity
        do {
            let found = try Node.readIdentity(disk)
            identity = found.identity
            for finding in found.findings { logger.warning("recovery", ["finding": finding.description]) }
        } catch {
            throw .node(error, data: configuration.data)
        }
        guard identity.node == configuration.node else {
            throw .configuration(ConfigurationError(
                "\(configuration.data) belongs to node \(identity.node), not to node-id \(configuration.node)"))
        }
        return identity
    }

    private static func openLinks(
        _ loop: EventLoop, _ identity: NodeIdentity, _ key: ClusterKey?, _ configuration: Configuration,
        _ logger: LineLogger
    ) throws(ServerFault) -> PeerLinks {
        var cluster = ByteWriter(capacity: 16)
        cluster.uint64(identity.cluster.high)
        cluster.uint64(identity.cluster.low)
        var settings = PeerLinksSettings(
            localID: identity.node, clusterID: cluster.finish(), key: key, listenHost: configuration.peerListen.host,
            listenPort: configuration.peerListen.port)
        settings.maximumFrame = max(settings.maximumFrame, configuration.maximumRequestBytes + (4 << 20))
        let tls = try configuration.startPeerTLS(loop)
        return try system { () throws(SystemError) in
            try PeerLinks(loop: loop, settings: settings, tls: tls, logger: logger)
        }
    }

    private static let oldCopyAdvice = "this node neither votes nor acknowledges until the other nodes answer"

    private static func openNode(
        _ environment: NodeEnvironment, _ identity: NodeIdentity, _ configuration: Configuration, _ logger: LineLogger
    ) throws(ServerFault) -> Node {
        do {
            let opened = try Node.open(environment, identity: identity)
            for finding in opened.findings { logger.warning("recovery", ["finding": finding.description]) }
            let replica = opened.node.replica
            logger.info("recovered", [
                "first": replica.log.firstIndex, "last": replica.log.lastIndex, "term": replica.term,
                "applied": replica.appliedIndex, "topics": replica.broker.topicCount,
            ])
            if replica.isOldCopy {
                logger.warning("the data directory is a copy and may be out of date; \(oldCopyAdvice)")
            } else if replica.raft.isRejoining {
                logger.warning(
                    "acknowledged entries may be lost, for example because the machine has crashed: rejoining",
                    ["losses": replica.raft.lossCount])
            }
            return opened.node
        } catch {
            if case .unreadableEntry = error { try mend(environment.disk, configuration, logger) }
            throw .node(error, data: configuration.data)
        }
    }

    /// Passes the node's events on to the logger and the gateways.
    private func observe() {
        let replica = node.replica
        replica.callbacks.onFault = { [unowned self] in self.stop($0) }
        replica.callbacks.onApplied = { [unowned self] in self.gateways.onApplied($0) }
        replica.callbacks.onRoleChange = { [unowned self] change in
            self.logger.info("role changed", [
                "role": "\(change.role)", "term": change.term, "leader": change.leader.map { "\($0)" } ?? "none",
            ])
            self.gateways.onRoleChange()
            self.api.onRoleChange()
        }
        replica.callbacks.onOwnCommit = { [unowned self] in self.commitTimes.record($0) }
        replica.callbacks.onEvent = { [unowned self] in self.log($0) }
        replica.queueEnvironment.onNotice = { [unowned self] in self.log($0) }
        replica.callbacks.onConfiguration = { [unowned self] in self.membershipChanged() }
        replica.callbacks.onRemoved = { [unowned self] in self.leaveCluster($0) }
        node.serve(.admin) { [unowned self] in self.answerForwarded($0, $1) }
        node.serve(.api) { [api] in HoldfastServer.serve($0, $1, by: api.carryOut) }
        amqp.onWarning = { [logger] in logger.warning("error of an AMQP client", ["host": $0, "reason": $1]) }
        node.onPeerEvent = { [unowned self] in self.log($0) }
    }

    private func log(_ event: ReplicaEvent) {
        switch event {
        case .admitting(let term): logger.info("taking requests as leader", ["term": term])
        case .snapshotWritten(let index, let bytes):
            logger.info("snapshot written", ["index": index, "bytes": bytes])
        case .snapshotReceived(let index, let bytes):
            logger.info("snapshot received", ["index": index, "bytes": bytes])
        case .jobFailed(let failure): logger.error("background disk work failed", ["failure": failure.description])
        case .prefixDeleted(let from, let before):
            logger.info("log prefix deleted", ["from": from, "before": before])
        case .indexDamaged(let first):
            logger.error("segment index was unreadable; it is written again", ["segment": first])
        case .damageFound(let first, let last):
            logger.error("entries are damaged; copies are fetched from other nodes", ["first": first, "last": last])
        case .repaired(let first, let last, let peer):
            logger.info("damaged entries repaired", ["first": first, "last": last, "from": peer])
        case .readableAgain(let index): logger.info("damaged entry can be read again", ["index": index])
        case .repairRefused(let first, let last, let peer):
            logger.error("copies of damaged entries do not fit the log", ["first": first, "last": last, "from": peer])
        case .fileDamaged(let name): logger.error("file was damaged; it is written again", ["file": name])
        case .chainDiffers(let peer, let index):
            logger.error(
                "log differs from a peer's; stop both nodes and compare them with 'holdfast verify'",
                ["peer": peer, "index": index])
        case .unreadable(let first): logger.error("entry cannot be read for a peer", ["index": first])
        case .diskLow(let space) where spool != nil:
            logger.error("the spool is full; raise --max-bytes, or free disk space", ["free": space.free])
        case .diskLow(let space):
            logger.error("disk is low on space; free some, or lower min-free-bytes", [
                "free": space.free, "total": space.total, "minimum": configuration.minimumFreeBytes,
            ])
        case .diskHasRoom(let space): logger.info("disk has room again", ["free": space.free, "total": space.total])
        case .intakeStopped(let low):
            let nodes = low.map { "\($0)" }.joined(separator: ",")
            logger.error("records are refused until disks have room", ["low": nodes])
        case .intakeResumed: logger.info("records are taken again")
        case .handingOverForSpace(let peer):
            logger.warning("leadership goes to a node with room on its disk", ["to": peer])
        case .handingOverForSlowDisk(let peer, let bytes):
            logger.warning("this disk is slow: leadership goes to another node", ["to": peer, "unflushed": bytes])
        case .cleaned(let key, let offset):
            logger.info("partition compacted", ["topic": key.topic, "partition": key.partition, "through": offset])
        case .rewritten(let bytes): logger.info("records moved out of old segments", ["bytes": bytes])
        case .replacementRefused(let keys):
            logger.info("records were changed while they were being moved", ["partitions": keys.count])
        case .rejoined:
            logger.info("node has rejoined: it has all committed entries again", ["applied": node.replica.appliedIndex])
        case .oldCopy(let peer, isLate: true):
            logger.error(
                "the data directory is an older copy, and was in use before that was known; acknowledged records may "
                    + "be lost", ["known-by": peer])
        case .oldCopy(let peer, _):
            logger.warning("the data directory is an older copy; \(Self.oldCopyAdvice)", ["known-by": peer])
        case .termLearned(let term): logger.info("the other nodes have answered: rejoining", ["term": term])
        case .followerLostEntries(let peer, let acknowledged, let last):
            logger.warning(
                "a follower has lost entries that it had acknowledged; it must rejoin",
                ["peer": peer, "acknowledged": acknowledged, "last": last])
        case .strangerRefused(let peer):
            logger.error("peer uses another data directory than before; its messages are ignored", ["peer": peer])
        case .foreignerRefused(let peer):
            logger.error("peer belongs to another cluster with this id, such as an earlier restore", ["peer": peer])
        case .awaitingMembership: logger.warning("not a member yet: add this node with 'holdfast cluster add'")
        case .knownWithOtherData:
            logger.error(
                "the cluster knows this node's id with another data directory; remove that member first: "
                    + "'holdfast cluster remove --node \(configuration.node)'")
        }
    }

    private func log(_ event: PeerEvent) {
        switch event {
        case .connected(let peer): logger.info("peer connected", ["peer": peer])
        case .disconnected(let peer): logger.info("peer disconnected", ["peer": peer])
        case .rejectedFrame(let peer, let error):
            logger.warning("peer frame rejected", ["peer": peer, "reason": error.description])
        case .refusedTerm(let peer, let term):
            logger.error(
                "a peer's term is more than 2^32 ahead; its messages are ignored",
                ["peer": peer, "term": term, "own": node.replica.term])
        case .unknownGroup(let peer, let group):
            logger.warning("peer frame for an unknown group", ["peer": peer, "group": group])
        }
    }
}
