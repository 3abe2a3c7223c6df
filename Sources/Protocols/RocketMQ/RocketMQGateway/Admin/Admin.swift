import HoldfastAccess
import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastLeaderProxy
import HoldfastNode
import HoldfastOperations
import HoldfastPorts
import HoldfastRocketMQWire

/// Owns the parts that serve `mqadmin` and the admin libraries.
final class Admin {
    let cluster: ClusterAdmin
    let topics: TopicAdmin
    let groups: GroupAdmin
    let resets: OffsetResets
    let messages: MessageFinder
    let statistics: StatisticsAdmin
    let flows: FlowDirectory
    let consumers: ConsumerRequests
    let relay: ConsumerRelay

    init(_ gateway: RocketMQGateway) {
        let queue = AdminQueue(gateway, concurrency: 4, timeout: .seconds(4))
        cluster = ClusterAdmin(gateway)
        topics = TopicAdmin(gateway, queue)
        groups = GroupAdmin(gateway, queue)
        resets = OffsetResets(gateway, queue)
        messages = MessageFinder(gateway, queue)
        let hub = gateway.hub
        statistics = StatisticsAdmin(proxy: hub.proxy, members: gateway.consumers.members, queue: queue)
        flows = FlowDirectory(clock: hub.node.clock, proxy: hub.proxy)
        let slowQueue = AdminQueue(gateway, concurrency: 48, timeout: ConsumerRelay.timeout + .seconds(2))
        consumers = ConsumerRequests(proxy: hub.proxy, messages: messages, queue: slowQueue)
        relay = ConsumerRelay(
            node: hub.node, turns: hub.turns, proxy: hub.proxy, clients: gateway.consumers.clients,
            members: gateway.consumers.members)
    }

    func tick(now: Instant) {
        cluster.tick(now: now)
        flows.tick(now: now)
        relay.tick(now: now)
    }
}

/// Runs only a few admin requests at a time, and lets clients take turns. A request begins when this node has
/// caught up with the leader, so every node gives the leader's response.
final class AdminQueue {
    /// Memory of a pending request in addition to its frame, in bytes.
    private static let overhead = 1024

    private unowned let gateway: RocketMQGateway
    private let localJobs: FairQueue
    /// Jobs that read a topic with remote segments. They may wait for the bucket, and must not hold up the others.
    private let remoteJobs: FairQueue
    /// Time from a request's arrival to its deadline.
    private let timeout: Duration

    init(_ gateway: RocketMQGateway, concurrency: Int, timeout: Duration) {
        self.gateway = gateway
        localJobs = FairQueue(concurrency: concurrency)
        remoteJobs = FairQueue(concurrency: concurrency)
        self.timeout = timeout
    }

    /// Runs `body` when it is the client's turn. `body` either throws, or ends the job exactly once. It checks the
    /// client's permissions again, because the rules may have changed meanwhile. `topic` is the one whose records it
    /// reads.
    func run(
        _ request: Request, reading topic: UInt32? = nil, _ body: @escaping (AdminJob) throws(RocketMQError) -> Void
    ) throws(RocketMQError) {
        let jobs = topic.flatMap(request.permissions.view.settings)?.storesRemotely == true ? remoteJobs : localJobs
        let responder = try request.responder.holding(Self.overhead + request.frame.count)
        let link = request.session.link
        let deadline = gateway.hub.now + timeout
        jobs.add(link, outlivesLink: true) { [unowned gateway] done in
            let job = AdminJob(responder: responder, deadline: deadline, done: done)
            guard link.isOpen, gateway.hub.now < deadline else {
                return job.fail(.unavailable("the request waited too long for other admin requests"))
            }
            gateway.topics.catchUp(deadline: deadline) { error in
                if let error { return job.fail(error) }
                // A client that does not read could otherwise fill the memory with responses.
                guard responder.session.responseRoom > 0 else { return job.fail(AdminJob.unreadResponses) }
                do throws(RocketMQError) { try body(job) } catch { job.fail(error) }
            }
        }
    }
}

/// An admin request whose turn has come.
struct AdminJob {
    /// Maximum number of rows of a response that is built in one turn of the event loop.
    static let maximumRows = 20_000

    let responder: Responder
    let deadline: Instant
    fileprivate let done: () -> Void

    var permissions: Permissions { responder.permissions }
    var brokerName: ByteString { responder.session.gateway.routes.brokerName }

    /// `advice` ends the error for a body that is too large.
    func respond(fields: HeaderFields = [:], body: ByteSlice = .empty, advice: String = "use the admin API") {
        guard body.count < RemotingCommand.maximumFrameBytes - 1024 else { return fail(Self.tooLarge(advice)) }
        responder.respond(fields: fields, body: body)
        done()
    }

    func respond(_ json: JSONValue) { respond(body: json.body) }

    func fail(_ error: RocketMQError) {
        responder.fail(error)
        done()
    }

    /// Responds with a JSON object whose only member `name` lists one row for each item. The rows are built over
    /// several turns of the event loop.
    /// - `row` returns nil to leave an item out.
    /// - `isTable`: whether the rows are members of an object. Otherwise only their keys are listed, in sorted order.
    func respond<Item>(
        _ name: ByteString, isTable: Bool, from items: [Item], advice: String = "use the admin API",
        row: @escaping (Item) -> (ByteString, JSONValue)?
    ) {
        let link = responder.session.link
        var rest = items[...]
        var rows = [(ByteString, JSONValue)]()
        var bytes = 0
        let isTooLarge = { bytes > RemotingCommand.maximumFrameBytes }
        link.hub.scans.run(for: link) {
            guard let item = rest.popFirst() else { return false }
            guard let next = row(item) else { return true }
            rows.append(next)
            bytes += next.0.count
            return !isTooLarge()
        } then: { isComplete in
            guard isComplete else { return fail(.unavailable("the connection is closed")) }
            if isTooLarge() { return fail(Self.tooLarge(advice)) }
            link.replica.compute({ [rows] in
                let list: JSONValue = isTable ? .object(rows) : .array(Set(rows.map(\.0)).sorted().map { .name($0) })
                return JSONValue.object([(name, list)]).body
            }) { respond(body: $0, advice: advice) }
        }
    }

    /// Responds without content if `error` is nil.
    func end(_ error: RocketMQError?) { if let error { fail(error) } else { respond() } }

    /// Lets the leader make a change, and responds when this node has applied it. `proceed` replaces that response.
    func change(_ call: AdminChangeCall, then proceed: (() -> Void)? = nil) {
        let gateway = responder.session.gateway
        let topic = AclResourceType.topic.label(call.name)
        switch call.kind {
        case .addPartitions: permissions.auditChange("add partitions", topic, "partitions=\(call.partitionCount)")
        case .deleteTopic: permissions.auditChange("delete topic", topic)
        case .deleteGroup: permissions.auditChange("delete group", AclResourceType.group.label(call.name))
        case .checkGroupIsEmpty: break
        }
        gateway.hub.proxy.call(call, for: permissions, deadline: deadline) { result in
            if let error = result.error { return fail(RocketMQError(error)) }
            gateway.topics.catchUp(deadline: deadline) { error in
                if error == nil, let proceed { proceed() } else { end(error) }
            }
        }
    }

    private static func tooLarge(_ advice: String) -> RocketMQError {
        RocketMQError(.systemError, "the response does not fit into a frame of 16 MiB; \(advice)")
    }

    static let unreadResponses = RocketMQError.unavailable("the client has too many unread responses")
    static let tooManyRows = RocketMQError(
        .systemError, "the response would have more than \(maximumRows) rows; use the admin API")

    static func checkRows(_ count: Int) throws(RocketMQError) { if count > maximumRows { throw tooManyRows } }
}

extension RocketMQError {
    /// Error for a setting that would have no effect.
    static func unsupported(_ setting: String, _ reason: String) -> RocketMQError {
        RocketMQError(.systemError, "\(setting) is not supported: \(reason)")
    }
}

extension Responder {
    func requireDescribingCluster() throws(RocketMQError) {
        guard permissions.mustRefuse(.describe, .cluster, AclResource.clusterName) else { return }
        throw RocketMQError(
            .noPermission, "\(permissions.client.principal) lacks the permission 'describe' on the cluster")
    }
}

extension MessageQueue {
    /// Names a partition by the broker name that consumers use. Tools merge the responses of both brokers by this key,
    /// so each partition counts once.
    init(_ topic: RocketMQTopic, partition: Int, brokerName: ByteString) {
        self.init(topic: topic.name, brokerName: brokerName, partition: Int32(partition))
    }
}

/// Runs an asynchronous `step` for one item after the other. A step that ends at once does not deepen the stack. A step
/// that never calls its second argument ends the loop.
func forEachInTurn<Item>(
    _ items: ArraySlice<Item>, _ step: @escaping (Item, _ next: @escaping () -> Void) -> Void,
    then finish: @escaping () -> Void
) {
    var rest = items
    while let item = rest.popFirst() {
        var isInStep = true
        var hasEnded = false
        step(item) { [rest] in
            if isInStep { hasEnded = true } else { forEachInTurn(rest, step, then: finish) }
        }
        isInStep = false
        guard hasEnded else { return }
    }
    finish()
}
