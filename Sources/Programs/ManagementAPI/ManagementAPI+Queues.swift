import HoldfastAMQPGateway
import HoldfastAMQPWire
import HoldfastAccess
import HoldfastAdminCore
import HoldfastBroker
import HoldfastBytes
import HoldfastDefinitions
import HoldfastGatewayCore
import HoldfastListeners
import HoldfastMonitoring
import HoldfastNode
import HoldfastQueueSessions
import HoldfastQueues
import HoldfastRecords

/// Queues and exchanges.
extension ManagementAPI {
    /// Maximum number of consumers that the description of a queue lists.
    private static let maximumConsumerDetails = 200

    /// Carries out one request as the calling user. Without `then`, it responds with 201 or 204.
    func perform(
        _ call: ManagementCall, isNew: Bool = false, then respond: (() -> Void)? = nil,
        _ request: @escaping (RequestRules) throws(AMQPError) -> QueueRequest
    ) throws(AdminError) {
        try QueueCall(call, self) { queues throws(AMQPError) in
            queues.request(try request(queues.rules)) { _ in
                queues.end()
                if let respond { respond() } else { call.finish(isNew: isNew) }
            }
        }
    }

    /// Throws unless the queue or exchange exists, and the user may know that.
    @discardableResult func find(
        _ name: QueueName, isExchange: Bool, _ call: ManagementCall
    ) throws(AdminError) -> Binding.Destination {
        guard call.sees(name) else { throw .notAuthorised("Access refused.") }
        if isExchange, name.name.isEmpty || broker.routing[name] != nil { return .exchange(name.name) }
        if !isExchange, let number = broker.number(ofQueue: name) { return .queue(QueueID(number)) }
        throw .objectNotFound
    }

    // MARK: Queues

    func listQueues(_ call: ManagementCall) throws(AdminError) {
        guard let leader = replica.leaderID else { throw .noLeader(localID) }
        let isSingle = !call.names.isEmpty
        let withSample = call.query("lengths_age") != nil
        let item = { (name: QueueName) in
            Item(name: name.name, node: leader) {
                [name.host.jsonValue, name.name.jsonValue, .bool(withSample), .bool(isSingle)]
            }
        }
        if isSingle { try find(call.name, isExchange: false, call) }
        try list(call, isSingle: isSingle, isSingle ? Items([item(call.name)]) : visibleQueues(call, item))
    }

    /// Unclaimed queues are left out, because autoscalers and monitors would take spare messages for a backlog.
    func visibleQueues(_ call: ManagementCall, _ item: @escaping (QueueName) -> Item?) -> Items {
        broker.queueCandidates.listItems { [self] number in
            if broker.isUnclaimed(number) { return nil }
            return broker.queue(ofTopic: number).flatMap {
                call.sees($0.declaration.name) ? item($0.declaration.name) : nil
            }
        }
    }

    /// Row of a queue on the leader. `key` lists the virtual host, the name, and whether a sample and
    /// details are wanted.
    func queueRow(_ key: JSONValue, _ manager: QueueManager?) -> Document? {
        let parts = key.elements.compactMap(\.text).map(ByteString.init(escaped:))
        guard parts.count == 2, let manager, manager.isOpen else { return nil }
        let name = QueueName(host: parts[0], name: parts[1])
        let isDetailed = key.elements.last?.flag == true
        guard let report = manager.report(of: name, reads: isDetailed) else { return nil }
        var arguments = report.declaration.arguments
        let type = QueueType(arguments)
        let node = Self.name(of: localID)
        arguments[QueueType.argument] = .text(ByteString(type.name))
        let id: ByteString = "\(name.host.count) \(name.host)\(name.name)"
        // A stream keeps a delivered message, which is then still ready.
        let counts = messageCounts(
            ready: report.ready, unacked: type == .stream ? 0 : report.unacked, row: id,
            withSample: key.elements.dropLast().last?.flag == true)
        var row: Document = [
            "name": name.name.plain, "vhost": name.host.plain, "type": type.name,
            "durable": report.declaration.isDurable,
            "auto_delete": report.declaration.isAutoDelete, "exclusive": report.isExclusive,
            "arguments": arguments.plain, "node": node, "state": "running", "policy": report.policy?.name.plain,
            "effective_policy_definition": (report.policy?.definition ?? [:]).plain, "consumers": report.consumers,
            "message_bytes": broker.number(ofQueue: name).map { broker.size(ofTopic: $0).bytes },
            "message_stats": messageStats(report, row: id), "operator_policy": JSONValue.null, "internal": false,
            "memory": 0, "messages_ram": 0, "messages_persistent": counts.jsonValue["messages"],
            "head_message_timestamp": report.oldestMilliseconds.map {
                (hub.agreedMilliseconds - $0).converted(from: .milliseconds, to: .seconds)
            },
        ]
        if type == .quorum {
            let limit = QueueSettings(report.policy?.merged(into: arguments) ?? arguments).deliveryLimit
            row = row + ["delivery_limit": limit?.jsonValue ?? .string("unlimited")]
        }
        if type != .classic {
            let unreachable = context.peers.contacts.filter { !$0.isReachable }.map(\.node)
            let online = nodes.filter { !unreachable.contains($0) }
            row = row + ["leader": node, "members": nodes.map(Self.name(of:)), "online": online.map(Self.name(of:))]
        }
        guard isDetailed else { return row + counts }
        let effective = report.policy?.merged(into: arguments) ?? arguments
        let consumers = manager.subscribers(of: name, limit: Self.maximumConsumerDetails).map { one -> Document in
            Self.consumerFields(one.options, queue: effective, isActive: one.isActive) + [
                "consumer_tag": one.tag.plain, "prefetch_count": one.prefetch,
                "queue": ["name": name.name.plain, "vhost": name.host.plain] as Document,
                "channel_details": ["peer_host": one.client.host, "user": one.client.user.plain] as Document,
            ]
        }
        return row + counts + ["consumer_details": consumers]
    }

    func declareQueue(_ call: ManagementCall) throws(AdminError) {
        var options: QueueOptions = try call.fields.flag("durable") ? .durable : []
        if try call.fields.flag("auto_delete") { options.insert(.autoDelete) }
        let arguments = try call.fields.table("arguments")
        let isNew = broker.number(ofQueue: call.name) == nil
        try perform(call, isNew: isNew) { [options] rules throws(AMQPError) in
            let queue = try rules.queue(call.name.name.withoutLineEnds, options: options, arguments: arguments)
            return .declareQueue(queue, isExclusive: false)
        }
    }

    func deleteOrPurgeQueue(_ call: ManagementCall) throws(AdminError) {
        try find(call.name, isExchange: false, call)
        if call.segments.count == 4 { return try perform(call) { _ in .purge(call.name) } }
        let ifUnused = call.query("if-unused") == "true"
        let ifEmpty = call.query("if-empty") == "true"
        try perform(call) {
            .deleteQueue($0.named(call.name.name.withoutLineEnds), ifUnused: ifUnused, ifEmpty: ifEmpty)
        }
    }

    // MARK: Exchanges

    func listExchanges(_ call: ManagementCall) throws(AdminError) {
        let routing = broker.routing
        let item = { (name: QueueName) -> Item? in
            guard call.sees(name) else { return nil }
            return Item(name: name.name) { () -> Document in
                let exchange = routing[name]
                return [
                    "name": name.name.plain, "vhost": name.host.plain, "type": exchange?.type.name ?? "direct",
                    "durable": exchange?.isDurable ?? true, "auto_delete": exchange?.isAutoDelete ?? false,
                    "internal": exchange?.isInternal ?? false, "arguments": (exchange?.arguments ?? [:]).plain,
                ]
            }
        }
        guard call.names.isEmpty else {
            try find(call.exchange, isExchange: true, call)
            return try list(call, isSingle: true, Items([item(call.exchange)]))
        }
        let standard = [""] + ExchangeDeclaration.standard.map(\.name).sorted()
        let parts = virtualHosts(call).lazy.flatMap { host -> [Items] in
            [
                standard.listItems { item(QueueName(host: host, name: $0)) },
                routing.exchanges(in: host).listItems { standard.contains($0.name.name) ? nil : item($0.name) },
            ]
        }
        try list(call, Items(parts.joined()))
    }

    func declareExchange(_ call: ManagementCall) throws(AdminError) {
        var options: ExchangeOptions = try call.fields.flag("durable") ? .durable : []
        if try call.fields.flag("auto_delete") { options.insert(.autoDelete) }
        if try call.fields.flag("internal") { options.insert(.isInternal) }
        let name = call.exchange.name.withoutLineEnds
        let type = try call.fields.name("type", default: "direct")
        let arguments = try call.fields.table("arguments")
        try perform(call, isNew: broker.routing[call.exchange] == nil) { [options] rules throws(AMQPError) in
            .declareExchange(try rules.exchange(name, type: type, options: options, arguments: arguments))
        }
    }

    func deleteExchange(_ call: ManagementCall) throws(AdminError) {
        try find(call.exchange, isExchange: true, call)
        let ifUnused = call.query("if-unused") == "true"
        try perform(call) { .deleteExchange($0.named(call.exchange.name.withoutLineEnds), ifUnused: ifUnused) }
    }
}

extension ManagementAPI {
    /// `row` names the queue in `rates`; it is empty for the totals.
    func messageCounts(ready: Int, unacked: Int, row: ByteString, withSample: Bool = false) -> Document {
        rates.details(
            [("messages", ready + unacked), ("messages_ready", ready), ("messages_unacknowledged", unacked)],
            row: "length \(row)", isTotal: row.isEmpty, areCounters: false, now: hub.now,
            sampledAt: withSample ? hub.agreedMilliseconds : nil)
    }

    func messageStats(_ statistics: some QueueStatistics, row: ByteString) -> Document {
        let counters = statistics.counters
        let rate = { (count: Int) -> Document in ["rate": JSONValue.double(Double(count))] }
        let measured: Document = [
            "publish": counters.published, "publish_details": rate(statistics.publishedPerSecond),
            "deliver_get": counters.delivered, "deliver_get_details": rate(statistics.deliveredPerSecond),
        ]
        let kinds = counters.kinds
        let others = [
            ("ack", counters.acked), ("redeliver", counters.redelivered), ("deliver", kinds.pushed),
            ("deliver_no_ack", kinds.pushedWithoutAck), ("get", kinds.fetched), ("get_no_ack", kinds.fetchedWithoutAck),
        ]
        let figures = others.map { ($0, Int(clamping: $1)) }
        return measured + rates.details(figures, row: "traffic \(row)", isTotal: row.isEmpty, now: hub.now)
    }

    /// Fields of a consumer that both its node and the leader know. `queue` has the arguments of its queue.
    static func consumerFields(_ options: ConsumerOptions, queue: FieldTable, isActive: Bool) -> Document {
        let isSingle = queue["x-single-active-consumer"] == .bool(true)
        var arguments = FieldTable()
        if options.priority != 0 { arguments["x-priority"] = .int64(options.priority) }
        if let timeout = options.timeout { arguments["x-consumer-timeout"] = .int64(timeout) }
        return [
            "ack_required": options.acknowledges, "exclusive": options.isExclusive, "arguments": arguments.plain,
            "active": !isSingle || isActive,
            "activity_status": !isSingle ? "up" : isActive ? "single_active" : "waiting",
            "consumer_timeout": [options.timeout, queue.consumerTimeout].compactMap { $0 }.min() ?? 0,
        ]
    }
}
