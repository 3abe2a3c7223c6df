import HoldfastAccess
import HoldfastAdminAPI
import HoldfastAdminCore
import HoldfastBackup
import HoldfastBytes
import HoldfastConfiguration
import HoldfastDefinitions
import HoldfastGatewayCore
import HoldfastListeners
import HoldfastLogStore
import HoldfastManagementAPI
import HoldfastMigration
import HoldfastMonitoring
import HoldfastNode
import HoldfastOperations
import HoldfastPorts
import HoldfastQueues
import HoldfastSystemIO

/// Assembles a running node: event loop, disk, links to the other nodes, client listeners and admin port.
package final class HoldfastServer {
    /// SIGTERM and SIGINT.
    private static let stopSignals: [Int32] = [15, 2]
    /// SIGHUP.
    private static let reloadSignal: Int32 = 1
    /// Interval at which the gateways check their deadlines.
    private static let gatewayTickMilliseconds = 50
    /// Interval at which free memory is returned to the system. Under load, that takes a few milliseconds.
    private static let trimInterval = Duration.seconds(60)

    package let logger: LineLogger
    package let loop: EventLoop
    package let disk: SystemDisk
    private let configuration: Configuration
    private let queue: SystemDiskQueue
    private let runtime: NodeRuntime
    private let peers: PeerDirectory
    private let listeners: ClientListeners
    private let admin: AdminPort
    private let shutdown: GracefulShutdown
    private lazy var serviceManager = ServiceManager(logger)
    /// Called once, when the node first is ready for clients.
    package var onReady: (() -> Void)?

    /// Recovers the node from its data directory and opens its ports. Blocking.
    package init(_ given: Configuration) throws(ServerError) {
        let logger = LineLogger(node: given.node.rawValue, level: given.logLevel)
        exitProcess(on: Self.stopSignals)
        postpone(signal: Self.reloadSignal)
        let configuration = try Self.resolvingHosts(of: given)
        self.configuration = configuration
        let loop = try Self.makeLoop(logger)
        // A missing directory means a missing disk or a wrong path. Never create an empty one in its place.
        let disk = try Self.disk { () throws(DiskError) in try SystemDisk(root: configuration.data, creating: false) }
        try Self.disk { () throws(DiskError) in try disk.requireNotAbandoned() }
        try Self.upgrade(disk, configuration, logger)
        let queue = try Self.startThreads(for: loop, disk, configuration)
        queue.onDeletionFailed = { logger.warning("a file cannot be deleted; will retry", ["error": "\($0)"]) }
        try LogRebuild(disk: disk, configuration: configuration, logger: logger).resume()
        if configuration.formatsItself { try NodeBootstrap.formatIfEmpty(disk, configuration, loop, logger) }
        let identity = try Self.identity(disk, configuration, logger)
        // The identity proves that this is a data directory.
        Self.restrictToOwner(disk, logger: logger)
        let key = try Self.readKey(configuration, logger)
        if configuration.formatsItself { KeyUse(configuration)?.record(identity.cluster, logger) }
        let links = try Self.openLinks(loop, identity, key, configuration, logger)
        let entropy = SystemEntropy()
        let environment = NodeEnvironment(
            settings: configuration.nodeSettings, disk: disk, queue: queue, transport: links, clock: loop,
            entropy: entropy, queueFactory: QueueEnvironment(clock: loop, entropy: entropy, format: queueMessageFormat),
            backupService: NodeBackups.self, objectStore: try configuration.startObjectStore(loop))
        let node = try Self.openNode(environment, identity, configuration, logger)
        try Self.keepCompanions(on: disk)
        var settings = configuration.gatewaySettings
        if let key { settings.access.mockSaltSecret = key.current.mockSaltSecret }
        // No request has waited during the recovery, so the gateways must not take it for a stall.
        loop.readClocks()
        runtime = NodeRuntime(node)
        let ticks = max(Self.gatewayTickMilliseconds / node.settings.tickMilliseconds, 1)
        let hub = runtime.serveClients(settings, ticksPerGatewayTick: ticks)
        hub.authorizer.seals.source = { key?.accepted.map(\.sealingSecret) ?? [] }
        hub.turns.stopwatch = { SystemClock.now }
        let gateways = configuration.access.protocols.map { $0.makeGateway(hub, configuration, logger) }
        try configuration.joinShards(hub, keys: key, loop: loop)
        try configuration.acceptTokens(hub, disk: disk, loop: loop, logger: logger)
        peers = PeerDirectory(links, node.replica, configuration, logger)
        listeners = try ClientListeners(configuration, gateways, hub, loop, files: queue, logger: logger)
        let context = AdminContext(configuration, logger, loop, hub, peers, listeners)
        context.startup = try Self.disk { () throws(DiskError) in try Startup(context, disk) }
        admin = try Self.system { () throws(SystemError) in
            try AdminPort(context, AdminGuard(keys: key, configuration), disk: queue)
        }
        try admin.startTLS()
        try admin.management.open()
        shutdown = GracefulShutdown(hub, listeners, loop, queue, logger) { [admin] in
            admin.close()
            links.shutDown()
        }
        self.logger = logger
        self.loop = loop
        self.disk = disk
        self.queue = queue
        observeEvents()
        node.replica.brokerCallbacks.onApplying = try Self.system(CrashReporter.watchEntries)
        peers.start()
        try Self.system { [shutdown] () throws(SystemError) in
            try loop.handleSignals(Self.stopSignals) { _ in shutdown.onSignal() }
            context.credentials = try Credentials(context)
            try loop.handleSignals([Self.reloadSignal]) { _ in
                if configuration.stopsAtHangup { return shutdown.begin() }
                context.peers.reloadCuts()
                context.credentials?.reloader.reloadAll()
            }
        }
    }

    /// Lets the disk rewrite the cluster key and the markers of a shard or a spool, if the data directory is deleted.
    private static func keepCompanions(on disk: SystemDisk) throws(ServerError) {
        let names = try Self.disk { () throws(DiskError) in try disk.list("").map(\.name) }
        let markers = names.filter { $0.hasPrefix("shard-") } + [AccessUpgrade.marker, "spool.json"]
        disk.keepCompanions(markers + [ClusterKey.fileName])
    }

    /// Hides the data directory from other accounts. Some file systems cannot change modes, so a failure only warns.
    private static func restrictToOwner(_ disk: SystemDisk, logger: LineLogger) {
        do { try disk.restrictToOwner() } catch {
            logger.warning("other accounts may be able to read the data directory", ["reason": "\(error)"])
        }
    }

    package var hub: GatewayHub { admin.api.context.hub }

    /// Source of the spool's status; nil unless this node runs as a spool (a store-and-forward node).
    package var spool: (any SpoolReporter)? {
        get { admin.api.context.spool }
        set { admin.api.context.spool = newValue }
    }

    /// Address of the gateway's main listener; nil if the gateway has no listener.
    package func address(of gateway: any Gateway) -> Address? { listeners.address(of: gateway) }

    /// Name of each open listener and of the web UI, with the address at which clients reach it.
    package var publicAddresses: [(name: String, address: String)] {
        configuration.publicAddresses(management: admin.management.addresses)
    }

    /// Prepares the import of `definitions-file`, if that is set. `read` gets its path and its maximum size.
    package func loadDefinitions<Failure>(_ read: (String, Int) throws(Failure) -> String) throws(Failure) {
        guard let path = configuration.access.definitionsFile else { return }
        DefinitionResource(admin.api.context).importOnce(ByteSlice(utf8: try read(path, ImportOptions.maximumBytes)))
    }

    /// Serves until the node stops, and returns the exit code.
    package func run() -> Int32 {
        scheduleTick()
        scheduleTrim()
        hub.turns.request = { [loop] in loop.soon {} }
        loop.onTurnEnd { [unowned self] in
            if runtime.endTurn().isCutShort { loop.soon {} }
            listeners.memory.proceed()
        }
        let clients = hub.gateways.map { ($0.descriptor.name, address(of: $0)?.description ?? "off") }
        let others =
            [("peers", "\(configuration.peerListen)"), ("admin", "\(configuration.adminListen)")]
            + (configuration.rack.isEmpty ? [] : [("rack", configuration.rack)])
        logger.audit("serving", list: Array(clients.prefix(1)) + others + clients.dropFirst())
        loop.run()
        queue.shutDown()
        admin.api.context.audit.endPeriod()
        logger.finish()
        logger.info("stopped", ["exit": 0])
        return 0
    }

    private func scheduleTick() {
        loop.schedule(after: .milliseconds(runtime.node.settings.tickMilliseconds)) { [unowned self] in
            runtime.tick()
            queue.expectReaders(isLeader: runtime.node.replica.isLeader)
            listeners.followHub()
            admin.api.context.startup?.tick()
            shutdown.tick()
            serviceManager?.report(admin.api.context, isStopping: shutdown.hasBegun, now: loop.now)
            if onReady != nil, admin.api.context.isReady { onReady.take()?() }
            logger.reportSuppressed()
            admin.api.context.audit.tick(now: loop.now)
            scheduleTick()
        }
    }

    /// Returns free memory to the system periodically, on the event loop. Trimming on another thread would delay the
    /// loop just as much, because it holds the allocator's lock.
    private func scheduleTrim() {
        loop.schedule(after: Self.trimInterval) { [unowned self] in
            ProcessMetrics.trimMemory()
            scheduleTrim()
        }
    }

    private func observeEvents() {
        let replica = hub.replica
        let addsItself = admin.api.context.startup?.addsItself == true
        let events = EventLogger(logger: logger, replica: replica, configuration: configuration, addsItself: addsItself)
        runtime.onRoleChange = { [admin] change in
            events.log(change)
            admin.api.onRoleChange()
        }
        runtime.node.router.onPeerEvent = { events.log($0) }
        replica.queueEnvironment.onLogEvent = { events.log($0) }
        replica.queueEnvironment.onSubscriptionWarning = { [logger] in
            logger.warning("a group needs attention", ["reason": $0])
        }
        replica.callbacks.onEvent = { events.log($0) }
        replica.brokerCallbacks.onEvent = { events.log($0) }
        replica.callbacks.onFault = { [unowned self] in stop($0) }
        replica.brokerCallbacks.onOwnCommit = { [times = admin.api.context.commitTimes] in times.record($0) }
        replica.callbacks.onConfiguration = { [peers] in peers.onMembershipChanged() }
        replica.callbacks.onRemoved = { [logger, shutdown] index in
            logger.warning(
                "this node was removed from the cluster and is stopping; its data directory can be deleted",
                ["index": index])
            shutdown.begin()
        }
    }

    /// Terminates the process at once after a fault of the node, because the node's responses can no longer be trusted.
    /// If a restart repairs the fault, the process starts again.
    private func stop(_ fault: NodeError) {
        let rebuild = LogRebuild(disk: disk, configuration: configuration, logger: logger)
        if fault.requiresRestart || rebuild.schedule(after: fault, of: hub.replica) {
            if shutdown.hasBegun {
                logger.info("stopped; the next start will repair the fault", ["fault": fault.description])
                exitProcess(code: 0)
            }
            logger.warning("node restarting", ["data": configuration.data, "reason": fault.description])
            restartProcess()
        }
        logger.error("node stopping", ["data": configuration.data, "fault": fault.description])
        exitProcess(code: 1)
    }
}

// MARK: - Opening the parts

extension HoldfastServer {
    private static func resolvingHosts(of configuration: Configuration) throws(ServerError) -> Configuration {
        var resolved = configuration
        do { try resolved.access.resolveHosts() } catch { throw .configuration(error) }
        return resolved
    }

    private static func readKey(_ configuration: Configuration, _ logger: LineLogger) throws(ServerError) -> KeyRing? {
        if let key = try configuration.readKey() { return key }
        let path = "\(configuration.data)/\(ClusterKey.fileName)"
        logger.warning("no cluster key: every process on this machine can act as a node", ["missing": path])
        return nil
    }

    private static func makeLoop(_ logger: LineLogger) throws(ServerError) -> EventLoop {
        let loop = try system { () throws(SystemError) in
            try ProcessMetrics.tuneMemory()
            return try EventLoop()
        }
        do throws(SystemError) {
            try ProcessMetrics.raiseDescriptorLimit()
        } catch {
            logger.warning("the open file limit cannot be raised", ["reason": error.description])
        }
        return loop
    }

    private static func system<Result>(_ body: () throws(SystemError) -> Result) throws(ServerError) -> Result {
        do {
            return try body()
        } catch {
            throw .system(error)
        }
    }

    private static func disk<Result>(_ body: () throws(DiskError) -> Result) throws(ServerError) -> Result {
        do {
            return try body()
        } catch {
            throw .disk(error)
        }
    }

    private static func upgrade(_ disk: SystemDisk, _ configuration: Configuration, _ logger: LineLogger)
        throws(ServerError)
    {
        let objection = try Self.disk { () throws(DiskError) in try AccessUpgrade.objection(to: configuration, on: disk)
        }
        if let objection { throw .configuration(ConfigurationError(objection)) }
        do {
            if try Migration.prepare(disk) { logger.info("the data of an earlier build was migrated") }
        } catch {
            throw .node(error, data: configuration.data)
        }
    }

    private static func identity(
        _ disk: SystemDisk, _ configuration: Configuration, _ logger: LineLogger
    ) throws(ServerError) -> NodeIdentity {
        let identity: NodeIdentity
        do {
            let found = try Node.readIdentity(disk)
            identity = found.identity
            for finding in found.findings { logger.warning("recovery", ["finding": finding.description]) }
        } catch {
            throw .node(error, data: configuration.data)
        }
        guard identity.node == configuration.node else {
            throw .configuration(
                ConfigurationError(
                    "\(configuration.data) belongs to node \(identity.node), not to node-id \(configuration.node)"))
        }
        do { try AccessUpgrade.finish(on: disk) } catch { throw .node(.disk(error), data: configuration.data) }
        try requireSameShard(disk, configuration)
        return identity
    }

    /// Throws if the data directory was used with another shard number. After such a change, running consumers would
    /// use the offsets of another shard here, and skip messages. The first start records the number in the name of an
    /// empty file, such as `shard-0`.
    private static func requireSameShard(_ disk: SystemDisk, _ configuration: Configuration) throws(ServerError) {
        let prefix = "shard-"
        let own = configuration.shard
        let files = try Self.disk { () throws(DiskError) in try disk.list("") }
        let stored = files.filter { !$0.isDirectory && $0.name.hasPrefix(prefix) }
            .compactMap { Int($0.name.dropFirst(prefix.count)) }
        if let other = stored.first(where: { $0 != own }) {
            throw .configuration(
                ConfigurationError(
                    "\(configuration.data) belongs to shard \(other), not to shard \(own). To change the number, stop "
                        + "all RocketMQ clients, and then delete the file \(prefix)\(other) there"))
        }
        guard stored.isEmpty else { return }
        do {
            disk.close(try disk.open("\(prefix)\(own)", .createNew))
            try disk.syncDirectory("")
        } catch {
            throw .node(.disk(error), data: configuration.data)
        }
    }

    /// Opens the peer port. `identity` is nil while the data directory is empty.
    static func openLinks(
        _ loop: EventLoop, _ identity: NodeIdentity?, _ key: KeyRing?, _ configuration: Configuration,
        _ logger: LineLogger
    ) throws(ServerError) -> PeerLinks {
        var cluster = ByteWriter(capacity: 16)
        if let identity {
            cluster.uint64(identity.cluster.high)
            cluster.uint64(identity.cluster.low)
        } else {
            cluster.bytes(PeerLinksSettings.noCluster)
        }
        var settings = PeerLinksSettings(
            localID: configuration.node, clusterID: cluster.finish(), keys: key,
            listenHost: configuration.peerListen.host, listenPort: configuration.peerListen.port)
        settings.shard = UInt8(configuration.shard)
        settings.maximumFrame = max(settings.maximumFrame, configuration.maximumRequestBytes + (4 << 20))
        let tls = try configuration.startPeerTLS(loop)
        return try system { () throws(SystemError) in
            try PeerLinks(loop: loop, settings: settings, tls: tls, logger: logger)
        }
    }

    private static func openNode(
        _ environment: NodeEnvironment, _ identity: NodeIdentity, _ configuration: Configuration, _ logger: LineLogger
    ) throws(ServerError) -> Node {
        do {
            let opened = try Node.open(environment, identity: identity)
            for finding in opened.findings { logger.warning("recovery", ["finding": finding.description]) }
            EventLogger(logger: logger, replica: opened.node.replica, configuration: configuration).logRecovery()
            return opened.node
        } catch {
            let rebuild = LogRebuild(disk: environment.disk, configuration: configuration, logger: logger)
            switch error {
            case .unreadableEntry: try rebuild.run()
            case .log(.segmentDamaged) where environment.settings.isStandalone: try rebuild.run()
            default: break
            }
            throw .node(error, data: configuration.data)
        }
    }
}

extension HoldfastServer {
    private static func startThreads(for loop: EventLoop, _ disk: SystemDisk, _ configuration: Configuration)
        throws(ServerError) -> SystemDiskQueue
    {
        try system { () throws(SystemError) in
            try SenderPool(loop: loop)
            let receivers = configuration.receiverThreads ?? ReceiverPool.defaultThreads
            if receivers > 0 { try ReceiverPool(loop: loop, threads: receivers) }
            return try SystemDiskQueue(loop: loop, disk: disk)
        }
    }
}
