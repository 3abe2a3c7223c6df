import HoldfastAMQPGateway
import HoldfastAMQPMessages
import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastKafkaGateway
import HoldfastNode
import HoldfastOperations
import HoldfastPorts
import HoldfastRecords
import HoldfastRocketMQGateway
import HoldfastSystemIO

/// Partition of the spool with records to deliver.
struct SpoolPartition: Sendable {
    let key: PartitionKey
    let topic: ByteString
    let topicID: TopicID
    /// Partition count of the topic, used to create it in the cluster.
    let partitionCount: Int
    /// Settings of the topic that differ from the defaults, used to create it in the cluster.
    let settings: [ConfigEntry]
    /// Offset of the first record that is not delivered.
    var start: Int64
    /// Offset after the last record that can be delivered now.
    let end: Int64
    /// Present time of the spool, in milliseconds since 1970.
    let time: Int64
}

/// Next task of a forwarder. Both lists may be empty.
struct Work: Sendable {
    var partitions: [SpoolPartition] = []
    /// Topics that clients have requested and the spool does not have yet, grouped by request.
    var requestedTopics: [[ByteString]] = []
}

/// Partitions whose records stay in the spool for now, although the cluster takes those of others.
struct DeliveryDelay: Equatable, Sendable {
    /// Reason for one of the partitions.
    let reason: String
    let partitions: Set<PartitionKey>
}

/// The part of a spool that runs on the event loop. It tracks the partitions with undelivered records, hands them to
/// the forwarders, and decides when producers get their acknowledgements.
package final class Backlog {
    package static let deadLetterTopic: ByteString = "holdfast.spool.dead"
    private static let tickInterval = Duration.milliseconds(250)
    /// Maximum time that a RocketMQ client's route lookup waits for the topic's definition from the cluster. The
    /// client's send fails if the lookup takes 3 seconds.
    private static let routeWait = Duration.seconds(1)
    /// Maximum number of partitions in one transaction.
    private static let maximumPartitions = 256

    struct RouteState {
        /// Partitions with undelivered records, including those of open transactions.
        var undelivered: Set<PartitionKey> = []
        /// Partition that was delivered last. The next cycle starts with the following partition (round-robin).
        var last: PartitionKey?
        /// Callback that receives the next work; nil while the forwarder is busy.
        var idle: ((Work) -> Void)?
        var problem: SpoolError? = SpoolError("the first connection is being opened")
        /// Time when the current problems began; nil until the first connection attempt has ended.
        var problemSince: Instant?
        var delay: DeliveryDelay?
    }

    let settings: SpoolSettings
    let file: SpoolFile
    let node: Node
    let proposer: Proposer
    let acknowledgements: Acknowledgements
    let logger: any SpoolLog
    /// Address for Kafka clients.
    let address: Address
    let loop: any SpoolLoop
    /// State of each route; empty until the node has applied its log.
    private(set) var routes: [Route: RouteState] = [:]
    var metrics = SpoolMetrics()
    private var refusals = RefusalLogFilter()
    private var creations: [(names: [ByteString], proceed: () -> Void)] = []
    /// Applied log index at the last tick. The spool counts as caught up once it has delivered all records up to it.
    private var tickIndex: UInt64 = 0
    /// Number of delivered records when the cluster became unavailable; nil if the spool has caught up since.
    private var deliveredAtOutage: UInt64?
    /// Delayed partitions for which no acknowledgement waits, even in write-through mode.
    private(set) var acknowledgedLocally: Set<PartitionKey> = []

    package init(
        _ kafka: KafkaGateway, _ loop: any SpoolLoop, _ logger: any SpoolLog, _ settings: SpoolSettings,
        _ file: SpoolFile, at address: Address
    ) {
        self.settings = settings
        self.file = file
        self.address = address
        node = kafka.hub.node
        proposer = kafka.hub.proposer
        acknowledgements = kafka.hub.acknowledgements
        self.logger = logger
        self.loop = loop
        if settings.isWriteThrough { acknowledgements.hold = AcknowledgementHold() }
        kafka.beforeCreating = { [unowned self] in findTopics($0, $1) }
        for case let rocketMQ as RocketMQGateway in kafka.hub.gateways {
            rocketMQ.spool?.findTopic = { [unowned self] name, proceed in
                var pending = Optional(proceed)
                let proceedOnce: () -> Void = { pending.take()?() }
                loop.after(Self.routeWait, proceedOnce)
                findTopics([name], proceedOnce)
            }
        }
        kafka.mayFetch = { [unowned self] topic, rack in
            // Refuse consumers: they would see only undelivered records, and silently miss all other records.
            if rack == SpoolSettings.rack || route(ofTopic: topic) == nil { return true }
            if refusals.shouldLog("fetch", now: node.clock.now) {
                logger.warning("refused a consumer: this is a spool, and consumers must connect to the cluster")
            }
            return false
        }
        let before = replica.brokerCallbacks.onApplied
        replica.brokerCallbacks.onApplied = { [unowned self] changes in
            before?(changes)
            refresh(changes.parts.contains(.topics) ? nil : changes.changedPartitions)
        }
        loop.onTurnEnd { [unowned self] in
            if acknowledgements.hold?.oldestSince != nil, !routes.isEmpty {
                acknowledgements.hold?.release(through: deliveredIndex)
            }
        }
    }

    var replica: Replica { node.replica }
    var broker: Broker { node.replica.broker }

    // MARK: Start

    /// Waits until the node leads, creates the outboxes, and calls `launch` for each route.
    package func start(_ launch: @escaping (Route) throws(SystemError) -> Void) {
        guard replica.leader != nil else {
            loop.after(.milliseconds(5)) { [unowned self] in start(launch) }
            return
        }
        submit(preparations) { [unowned self] _ in
            let outboxes = broker.topicNumbers.compactMap(route(ofTopic:)).filter { $0 != .topics }
            for route in [.topics] + outboxes {
                routes[route] = RouteState()
                do throws(SystemError) { try launch(route) } catch { report(SpoolError(error), of: route) }
            }
            refresh(nil)
            tick()
        }
    }

    /// Commands that set up a new spool. The local record size limit is high, so that the cluster's limit decides.
    private var preparations: [Command] {
        let size = ConfigChange(name: "message.max.bytes", value: "\(24 << 20)")
        var commands: [Command] = [.configuration(.set(.brokers, changes: [size], replacesAll: false))]
        for name in settings.virtualHosts.map(Outbox.name) where broker.topicNumber(named: name.topicName) == nil {
            let queue = QueueDeclaration(name: name, isDurable: true, isAutoDelete: false, arguments: [:])
            commands.append(.queues(.declare(queue, id: newTopicID())))
        }
        return commands
    }

    func newTopicID() -> TopicID { TopicID(high: node.entropy.next() | 1, low: node.entropy.next()) }

    // MARK: Partitions with a backlog

    /// Route of a topic; nil for the dead-letter topic, which is not forwarded.
    private func route(ofTopic number: UInt32) -> Route? {
        if let name = broker.queue(ofTopic: number)?.declaration.name, name == Outbox.name(of: name.host) {
            return .outbox(name.host)
        }
        return number == broker.topicNumber(named: Self.deadLetterTopic) ? nil : .topics
    }

    /// Updates `undelivered` for the partitions `keys`; nil updates all.
    private func refresh(_ keys: [PartitionKey]?) {
        if routes.isEmpty { return }
        if keys == nil { for route in routes.keys { routes[route]?.undelivered = [] } }
        for key in keys ?? broker.topicNumbers.flatMap(partitions) {
            guard let route = route(ofTopic: key.topic) else { continue }
            if let partition = broker.partition(key), partition.logStartOffset < partition.endOffset {
                routes[route]?.undelivered.insert(key)
            } else {
                routes[route]?.undelivered.remove(key)
            }
        }
        // Schedule another turn, which wakes the forwarders and releases held acknowledgements.
        guard acknowledgements.areHeld || routes.values.contains(where: { $0.idle != nil }) else { return }
        loop.soon { [unowned self] in for route in routes.keys { offerWork(route) } }
    }

    func partitions(ofTopic number: UInt32) -> [PartitionKey] {
        (0..<UInt32(broker.partitionCount(ofTopic: number) ?? 0)).map { PartitionKey(topic: number, partition: $0) }
    }

    /// For each partition with undelivered records, the index of the oldest log entry that holds one.
    var oldestEntries: [(key: PartitionKey, index: UInt64)] {
        routes.values.flatMap(\.undelivered).compactMap { key in
            broker.partition(key)?.lowestLiveIndex.map { (key, $0) }
        }
    }

    /// Highest log index that may be acknowledged as delivered. A client's open transaction limits this index only if a
    /// producer waits for later records of the same partition.
    private var deliveredIndex: UInt64 {
        let counted = oldestEntries.filter {
            !acknowledgedLocally.contains($0.key)
                && (isReady($0.key) || $0.index <= acknowledgements.hold?.awaited[$0.key] ?? 0)
        }
        return counted.map { $0.index - 1 }.min() ?? replica.appliedIndex
    }

    /// Whether the partition has records below its last stable offset, which can be delivered now.
    private func isReady(_ key: PartitionKey) -> Bool {
        broker.partition(key).map { $0.logStartOffset < $0.lastStableOffset } ?? false
    }

    /// Describes a partition; nil if it does not exist.
    func source(_ key: PartitionKey) -> SpoolPartition? {
        guard let topic = broker.topic(number: key.topic), let partition = broker.partition(key) else { return nil }
        return SpoolPartition(
            key: key, topic: topic.name, topicID: topic.id, partitionCount: topic.partitions.count,
            settings: topic.overrides, start: partition.logStartOffset, end: partition.lastStableOffset,
            time: replica.clusterClock.agreedMilliseconds)
    }

    /// Calls the completion handler as soon as the route has work, or with empty work at the next tick. `last` is the
    /// partition that was delivered last.
    func awaitWork(of route: Route, after last: PartitionKey?, _ completion: @escaping (Work) -> Void) {
        routes[route]?.last = last
        routes[route]?.idle = completion
        offerWork(route)
    }

    private func offerWork(_ route: Route, evenIfEmpty: Bool = false) {
        guard let state = routes[route], let completion = state.idle else { return }
        var work = Work(requestedTopics: route == .topics ? creations.map(\.names) : [])
        let keys = state.undelivered.sorted()
        let turn = keys.firstIndex { key in state.last.map { $0 < key } ?? true } ?? 0
        work.partitions = (keys[turn...] + keys[..<turn]).filter(isReady).prefix(Self.maximumPartitions).compactMap(
            source)
        guard evenIfEmpty || !work.partitions.isEmpty || !work.requestedTopics.isEmpty else { return }
        routes[route]?.idle = nil
        completion(work)
    }

    /// Lets the forwarder copy the definitions of topics from the cluster, if that is available. Then calls `proceed`.
    private func findTopics(_ names: [ByteString], _ proceed: @escaping () -> Void) {
        if isUnavailable(.topics) { return proceed() }
        creations.append((names, proceed))
        offerWork(.topics)
    }

    /// Resumes the `count` oldest client requests that wait for a topic. They create any topic that is still missing.
    func proceedWithCreations(_ count: Int) {
        let due = Array(creations.prefix(count))
        creations.removeFirst(due.count)
        for creation in due { creation.proceed() }
    }

    // MARK: Outages

    /// Records a forwarder's failure, or its recovery if `problem` is nil, and logs the change.
    func report(_ problem: SpoolError?, of route: Route) {
        guard var state = routes[route] else { return }
        if let problem {
            if state.problemSince == nil || state.problem == nil || state.problem?.isOutage != problem.isOutage {
                logger.log(
                    problem.isOutage ? .warning : .error, "records are waiting", ["to": route, "reason": problem])
            }
            // A cluster that was never reached counts as unavailable at once.
            state.problemSince = state.problem == nil ? node.clock.now : state.problemSince ?? .zero
        } else {
            logger.info("delivering", ["to": route, "cluster": file.cluster ?? "unknown"])
            state.problemSince = node.clock.now
        }
        state.problem = problem
        routes[route] = state
    }

    func report(delay: DeliveryDelay?, of route: Route) {
        if let reason = delay?.reason, reason != routes[route]?.delay?.reason {
            logger.warning("some records are waiting", ["to": route, "reason": reason])
        }
        routes[route]?.delay = delay
    }

    private func isOverdue(_ since: Instant?) -> Bool {
        since.map { $0 == .zero || node.clock.now - $0 >= .milliseconds(settings.outageMilliseconds) } ?? false
    }

    private func isUnavailable(_ route: Route) -> Bool {
        routes[route]?.problem != nil && isOverdue(routes[route]?.problemSince)
    }

    private func tick() {
        for route in routes.keys { offerWork(route, evenIfEmpty: true) }
        if isUnavailable(.topics) { proceedWithCreations(creations.count) }
        logOutage()
        if let hold = acknowledgements.hold { updateAcknowledgementMode(hold) }
        measure()
        tickIndex = replica.appliedIndex
        loop.after(Self.tickInterval) { [unowned self] in tick() }
    }

    /// Logs when the cluster begins to count as unavailable, and when the spool has caught up after that.
    private func logOutage() {
        if deliveredAtOutage == nil, isUnavailable(.topics), let problem = routes[.topics]?.problem, problem.isOutage {
            logger.warning("the cluster is unreachable; records stay on this disk", ["reason": problem])
            deliveredAtOutage = metrics.deliveredRecords
        } else if let before = deliveredAtOutage, hasCaughtUp {
            logger.info("the spool has caught up\(exceptionText)", ["records": metrics.deliveredRecords - before])
            deliveredAtOutage = nil
        }
    }

    private var exceptionText: String {
        acknowledgedLocally.isEmpty ? "" : ", except for the blocked partitions"
    }

    private var hasCaughtUp: Bool { routes.values.allSatisfy { $0.problem == nil } && deliveredIndex >= tickIndex }

    /// Switches to acknowledging from the local disk during an outage, and back when the spool has caught up. Switching
    /// back earlier would make producers time out, because new records queue after the backlog.
    private func updateAcknowledgementMode(_ hold: AcknowledgementHold) {
        updateLocalPartitions(hold)
        if hold.isOn {
            guard isOverdue(hold.oldestSince) || routes.keys.contains(where: isUnavailable) else { return }
            logger.warning("acknowledgements now come from the local disk")
        } else {
            guard hasCaughtUp else { return }
            logger.info("acknowledgements come from the cluster again\(exceptionText)")
        }
        hold.turn(on: !hold.isOn)
    }

    /// Switches only the partitions with a `DeliveryDelay` to acknowledging from the local disk, and back when they
    /// have caught up. Producers of the other partitions still wait for the cluster.
    private func updateLocalPartitions(_ hold: AcknowledgementHold) {
        let delayed = Set(routes.values.flatMap { $0.delay?.partitions ?? [] })
        acknowledgedLocally = acknowledgedLocally.filter { key in
            delayed.contains(key) || isReady(key) && broker.partition(key)?.lowestLiveIndex ?? .max <= tickIndex
        }
        guard !hold.isOn || isOverdue(hold.oldestSince), !delayed.isSubset(of: acknowledgedLocally) else { return }
        acknowledgedLocally.formUnion(delayed)
        logger.warning(
            "the local disk now acknowledges for the blocked partitions",
            ["partitions": acknowledgedLocally.count])
        hold.release(through: deliveredIndex)
    }
}
