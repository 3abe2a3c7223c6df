import HoldfastAccess
import HoldfastAdminCore
import HoldfastBroker
import HoldfastBytes
import HoldfastConfiguration
import HoldfastGatewayCore
import HoldfastListeners
import HoldfastNode
import HoldfastOperations
import HoldfastPorts
import HoldfastRaft
import HoldfastReports
import HoldfastSystemIO

/// Parts of the node that the handlers of the admin port share. Only the event loop uses it.
package final class AdminContext {
    package let configuration: Configuration
    package let logger: LineLogger
    package let loop: EventLoop
    package let hub: GatewayHub
    package let peers: PeerDirectory
    package let listeners: ClientListeners
    package let forwarder: AdminForwarder
    package let scans: ScanScheduler
    package let audit: AuditLog
    /// Times from the proposal of an entry to its commit, in nanoseconds.
    package let commitTimes = LogLinearHistogram()
    /// Start time of the process, by the monotonic clock and in milliseconds since 1970.
    package let started: (monotonic: Instant, wall: Int64)
    /// Source of the spool's status; nil unless this node runs as a spool (a store-and-forward node).
    package var spool: (any SpoolReporter)?
    /// Certificates and cluster keys; nil until all ports are open.
    package var credentials: Credentials?
    /// Traffic of the messages that operators have sent through the API, by the topic's numeric id.
    package var apiTraffic: [UInt32: Traffic] = [:]
    /// Number of imports and exports of definitions that are being served.
    package var definitionRequests = 0
    /// Periodic scans for alarms; nil until the admin port is open.
    package var retentionWatch: RetentionWatch?
    package var transactionWatch: TransactionWatch?
    package var startup: Startup?
    package private(set) lazy var alarms = AlarmWatch(self)
    package var isReady: Bool {
        hub.node.status.isReady && startup?.obstacle == nil && !isLeaving && listeners.isListening
    }
    package var isLeaving: Bool { hub.replica.membership.isLeaving(hub.replica.node) }

    /// Drops an HTTP request that has waited through a stall, if its client has hung up. Returns whether it did so.
    package func dropIfAbandoned(_ reply: HTTPReply) -> Bool {
        guard hub.hasJustWoken, !reply.isAwaited else { return false }
        hub.countLateRequest()
        reply.closeConnection(reason: "the client disconnected while its request was pending")
        return true
    }

    package init(
        _ configuration: Configuration, _ logger: LineLogger, _ loop: EventLoop, _ hub: GatewayHub,
        _ peers: PeerDirectory, _ listeners: ClientListeners
    ) {
        self.configuration = configuration
        self.logger = logger
        self.loop = loop
        self.hub = hub
        self.peers = peers
        self.listeners = listeners
        forwarder = AdminForwarder(hub.node)
        scans = ScanScheduler(loop)
        started = (loop.now, loop.wallMilliseconds)
        audit = AuditLog(logger)
        hub.authorizer.onAudit = { [audit] in audit.record($0) }
    }
}

/// Handler of some requests of the admin port. The extensions have the helpers that several handlers need.
package protocol AdminHandler: AnyObject {
    var context: AdminContext { get }
}

extension AdminHandler {
    package var hub: GatewayHub { context.hub }
    package var node: Node { context.hub.node }
    package var replica: Replica { context.hub.replica }
    package var broker: Broker { context.hub.broker }
    package var scans: ScanScheduler { context.scans }
    package var localID: NodeID { context.configuration.node }

    /// All members, and this node even if it is not a member; sorted.
    package var nodes: [NodeID] { Set(context.peers.members + [localID]).sorted() }

    package func isVoter(_ node: NodeID) -> Bool { replica.raft.membership.voters.contains(node.rawValue) }

    /// Fields that tell which node has served a read, and when.
    package var source: Report<SourceFields> {
        [\.node: localID, \.term: replica.term, \.fromLeader: replica.isLeader, \.time: context.loop.wallMilliseconds]
    }

    /// Responds with the fields of `source` and `document`. A worker thread encodes the response, which may be large.
    package func send(_ document: Document, _ respond: @escaping Responder) {
        replica.compute({ [whole = source.document + document] in whole.response }, respond)
    }

    package func send(list: Report<ListFields>, _ respond: @escaping Responder) { send(list.document, respond) }

    /// Throws if the user's rate quota is used up. An empty name stands for a caller that is no user, and has none.
    package func requireRateQuota(_ kind: RateQuotaKind, of user: ByteString) throws(AdminError) {
        guard !user.isEmpty, hub.rateQuotas.isUsedUp(kind, of: user) else { return }
        let use = kind == .producerByteRate ? "producing" : "consuming"
        throw AdminError(503, "busy", "the user's rate quota for \(use) is used up; try again")
    }

    /// Throws if a parameter is unknown, or if this node is not a ready leader.
    package func beginChange(_ parameters: Parameters) throws(AdminError) {
        try parameters.finish()
        guard replica.isLeader else { throw .noLeader(localID) }
        guard replica.leader != nil else { throw .notReady }
    }

    /// Makes the completion handler of an operation. It responds with the operation's error, or else with `document`.
    package func acknowledge(_ respond: @escaping Responder, with document: Document = [:]) -> (OperationError?) -> Void
    {
        { error in respond(error.map { AdminError($0).response } ?? document.response) }
    }

    package func topic(named name: ByteString) throws(AdminError) -> Topic {
        guard let topic = broker.topic(named: name) else {
            throw AdminError(404, "not-found", "there is no topic '\(name)'")
        }
        return topic
    }

    /// Range with only the partition index `number`, or with all partitions of `topic` if `number` is nil.
    package func partitions(_ number: Int?, of topic: Topic) throws(AdminError) -> Range<Int> {
        guard let number else { return topic.partitions.indices }
        if number < topic.partitions.count { return number..<number + 1 }
        let message = "topic '\(topic.name)' has no partition \(number), only 0 to \(topic.partitions.count - 1)"
        throw AdminError(404, "not-found", message)
    }

    /// Numeric ids of the first `limit` topics in name order. Queues are left out.
    func firstTopics(limit: Int) -> [UInt32] {
        let broker = broker
        let wanted = min(limit, broker.topicCount - broker.queueCount)
        var numbers: [UInt32] = []
        for number in broker.topicNumbers {
            if numbers.count == wanted { break }
            if broker.isQueue(topic: number) == false { numbers.append(number) }
        }
        return numbers
    }

    /// Number of nodes that must have a record of the topic before a write with acks=all is acknowledged.
    package func requiredCopies(of topic: Topic) -> Int {
        let voters = replica.raft.membership.voters.count
        return max(min(replica.minimumCopies(ofTopic: topic.number, topic.settings), voters), voters / 2 + 1)
    }

    /// Traffic of all clients of this node, in all protocols.
    package var totalTraffic: Traffic {
        hub.gateways.reduce(context.apiTraffic.values.reduce(Traffic(), +)) { $0 + $1.totalTraffic }
    }

    package func traffic(ofTopic number: UInt32) -> Traffic {
        hub.gateways.reduce(context.apiTraffic[number] ?? Traffic()) { $0 + $1.traffic(ofTopic: number) }
    }

    /// Calls the closure for each gateway, and returns the first result that is not nil.
    package func firstReport<Value>(_ report: (any Gateway) -> Value?) -> Value? {
        for gateway in hub.gateways {
            if let value = report(gateway) { return value }
        }
        return nil
    }
}
