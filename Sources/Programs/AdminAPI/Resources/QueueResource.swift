import HoldfastAccess
import HoldfastAdminCore
import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastMonitoring
import HoldfastNode
import HoldfastQueueSessions
import HoldfastQueues
import HoldfastReports

/// Requests about queues.
package final class QueueResource: AdminHandler {
    /// Maximum number of consumers that the description of a queue lists.
    private static let maximumSubscribers = 200

    package let context: AdminContext

    init(_ context: AdminContext) { self.context = context }

    // MARK: Reads

    /// Lists queues for the web UI: filtered, sorted, and with abridged arguments.
    package func search(_ parameters: inout Parameters, _ respond: @escaping Responder) throws(AdminError) {
        let paging = try Paging(&parameters)
        let search = try NameSearch(&parameters)
        let isByName = try parameters.choice("sort", "name", "messages") == "name"
        try parameters.finish()
        let numbers = broker.queueCandidates
        let caller = parameters.caller
        let name = { [self] (position: Int) in broker.queue(ofTopic: numbers[position])?.declaration.name }
        var messages: Int64 = 0
        makePage(numbers.count, paging) { [self] position in
            guard let name = name(position), search.matches("\(name.host.escaped) \(name.name.escaped)") else {
                return nil
            }
            guard caller.sees(name) else { return nil }
            let count = broker.size(ofTopic: numbers[position]).records + broker.pendingCount(for: numbers[position])
            messages += count
            return isByName ? 0 : count
        } row: { [self] position in
            name(position).flatMap(replica.report(ofQueue:)).map { $0.listing + countsDocument(of: $0, for: caller) }
        } then: { [self] total, rows in
            let drops = caller.isLimited ? [:] : broker.losses.queues.dropped
            send(["total": total, "messages": messages, "drops": drops.json, "queues": rows], respond)
        }
    }

    /// Lists one page of queues with all their arguments. `from` is the cursor: the topic name of the page's first
    /// queue.
    package func list(_ parameters: inout Parameters, _ respond: @escaping Responder) throws(AdminError) {
        let host = try parameters.shortString("vhost")
        let from = try parameters.text("from", maximumBytes: 2000) ?? ""
        let limit = try parameters.limit()
        try readQueues(parameters, respond) { [self, caller = parameters.caller] manager in
            var reports = [QueueReport]()
            var cursor = from
            let step = caller.isLimited ? 100 : limit + 1
            scans.run {
                let found = manager.reports(host: host, from: cursor, limit: step + 1)
                reports += found.prefix(step).filter { caller.sees($0.declaration.name) }
                guard found.count > step else { return false }
                cursor = found[step].declaration.name.topicName
                return reports.count <= limit
            } then: { [self] in
                guard manager.isOpen else { return respond(AdminError.notReady.response) }
                let shown = reports.prefix(limit).map { (report: $0, counts: countsDocument(of: $0, for: caller)) }
                computeList(respond) { [reports] in
                    let rows = shown.page { ($0.report.row + $0.counts).jsonValue }
                    return [\.queues: rows, \.next: reports.dropFirst(rows.count).first?.declaration.name.topicName]
                }
            }
        }
    }

    func describe(_ parameters: inout Parameters, _ respond: @escaping Responder) throws(AdminError) {
        let name = try parameters.qualifiedName()
        let rows = try parameters.rows()
        let caller = parameters.caller
        guard try parameters.choice("consistent", "false", "true") == "true" else {
            try parameters.finish()
            return try describe(name, bindings: rows, to: caller, respond)
        }
        try readQueues(parameters, respond) { [self] _ throws(AdminError) in
            try describe(name, bindings: rows, to: caller, respond)
        }
    }

    private func describe(
        _ name: QueueName, bindings rows: Range<Int>, to caller: AdminCaller, _ respond: @escaping Responder
    ) throws(AdminError) {
        guard let report = replica.report(ofQueue: name) else { throw .missing("queue", name) }
        let subscribers = replica.leader?.queues?.subscribers(of: name, limit: Self.maximumSubscribers) ?? []
        let subscriberRows = subscribers.map { one -> Report<SubscriberFields> in
            [
                \.tag: one.tag, \.client: one.clientName, \.user: one.client.user, \.host: one.client.host,
                \.acknowledges: one.acknowledges,
            ]
        }
        let bytes = broker.number(ofQueue: name).map { broker.size(ofTopic: $0).bytes }
        let bindings = replica.leader?.queues?.bindings(to: name, rows: rows) ?? BindingPage()
        let dedup = broker.number(ofQueue: name).flatMap(dedupDocument)
        let way = WayBack(from: report, broker)
        let usage: Report<QueueFields> = [
            \.wayBack: way?.command(for: name), \.errorsOf: way?.target,
            \.bytes: bytes ?? 0, \.dedup: dedup, \.subscribers: subscriberRows, \.restoredCopy: report.isRestoredCopy,
            \.effectiveArguments: report.policy?.merged(into: report.declaration.arguments).json,
        ]
        let counts = countsDocument(of: report, for: caller)
        compute(respond) { [source, shown = bindings.report(for: caller, as: QueueFields.self)] in
            let queue: Report<QueueFields> = report.row + counts + usage + shown()
            return source.document + queue.document
        }
    }

    // MARK: Changes

    func declare(_ parameters: inout Parameters, _ respond: @escaping Responder) throws(AdminError) {
        let queue = try parameters.queue()
        guard !queue.name.name.hasPrefix("amq.") else { throw .badRequest("names that begin with 'amq.' are reserved") }
        let permit = permit(.declareQueue(queue, isExclusive: false), by: parameters.caller)
        try changeQueues(parameters, respond) { [self] manager in
            manager.declare(queue, isExclusive: false, by: operatorClient, permit: permit, completion(respond))
        }
    }

    func purge(_ parameters: inout Parameters, _ respond: @escaping Responder) throws(AdminError) {
        let name = try parameters.qualifiedName()
        let permit = permit(.purge(name), by: parameters.caller)
        try changeQueues(parameters, respond) { [self] manager in
            manager.purge(queue: name, by: operatorClient, permit: permit, completion(respond) { [\.messages: $0] })
        }
    }

    package func delete(_ parameters: inout Parameters, _ respond: @escaping Responder) throws(AdminError) {
        let name = try parameters.qualifiedName()
        let ifUnused = try parameters.flag("ifUnused")
        let ifEmpty = try parameters.flag("ifEmpty")
        let permit = permit(.deleteQueue(name, ifUnused: ifUnused, ifEmpty: ifEmpty), by: parameters.caller)
        try changeQueues(parameters, respond) { [self] manager throws(AdminError) in
            guard manager.report(of: name) != nil else { throw .missing("queue", name) }
            manager.delete(
                queue: name, ifUnused: ifUnused, ifEmpty: ifEmpty, by: operatorClient, permit: permit,
                completion(respond) { [\.messages: $0] })
        }
    }

    /// Lets the queues and messages of a restored backup expire again.
    func resumeExpiry(_ parameters: inout Parameters, _ respond: @escaping Responder) throws(AdminError) {
        try changeQueues(parameters, respond) { [self, caller = parameters.caller] _ throws(AdminError) in
            let document: Report<ChangeFields> = [\.wasHeld: broker.backups.expiryHold != nil]
            hub.submit([.backups(.resumeExpiry)], for: try caller.nodePermissions(in: hub)) { [self] _ in
                respond(broker.backups.expiryHold != nil ? AdminError.noLeader(localID).response : document.response)
            }
        }
    }
}

extension Parameters {
    mutating func queue() throws(AdminError) -> QueueDeclaration {
        QueueDeclaration(
            name: try qualifiedName(), isDurable: true, isAutoDelete: false, arguments: try arguments(),
            owner: caller.owner)
    }
}
