import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastNode
import HoldfastQueues
import HoldfastSystemIO

/// Requests of the admin port about queues and exchanges. Only the leader knows their consumers, so it answers.
extension HoldfastServer {
    /// The operator, who may also use the exclusive queues of clients.
    private static let client: QueueClient = 0
    /// Most queues that `/status` shows one by one.
    private static let queuesInStatus = 20
    /// Most queues that one turn of the event loop counts.
    private static let queuesPerTurn = 1000

    /// `body` is a JSON object with the parameters.
    func answerQueues(_ path: String, _ body: ByteSlice, _ answer: @escaping (HTTPResponse) -> Void) {
        let request: QueueRequest
        do throws(AdminProblem) {
            request = try QueueRequest(path: path, body: body)
        } catch {
            return answer(error.response)
        }
        let replica = node.replica
        guard replica.level >= .queues else {
            let words = "queues need cluster level \(ClusterLevel.queues), and the cluster has level \(replica.level); "
                + "run 'holdfast cluster upgrade'"
            return answer(AdminProblem(409, "level-too-low", words).response)
        }
        guard replica.isLeader else { return passOn(path: path, body, answer) }
        guard let manager = replica.leader?.queues else { return answer(AdminProblem.notReady.response) }
        if !QueueRequest.isRead(path) { logger.audit("change requested", ["path": path, "parameters": body.text]) }
        // A deposed leader must not answer from an old state.
        manager.whenStored { [unowned self] isLeading in
            guard isLeading else { return answer(AdminProblem.noLeader("\(configuration.node)").response) }
            guard QueueRequest.isRead(path) else { return carryOut(request, at: manager, answer) }
            api.scans.inTurn { [unowned self] in
                manager.isOpen ? carryOut(request, at: manager, answer) : answer(AdminProblem.notReady.response)
            }
        }
    }

    private func carryOut(_ request: QueueRequest, at manager: QueueManager, _ done: @escaping (HTTPResponse) -> Void) {
        func answer<Value>(_ counts: @escaping (Value) -> Document = { _ in [:] }) -> QueueAnswer<Value> {
            { result in
                switch result {
                case .success(let value): done(counts(value).response)
                case .failure(let refusal): done(AdminProblem(refusal).response)
                }
            }
        }
        // Arguments can make a document large, so another thread builds it.
        func show(_ document: @escaping @Sendable () -> Document) {
            node.replica.compute({ document().response }, done)
        }
        func refuse(missing kind: String, _ name: QueueName) { done(AdminProblem.missing(kind, name).response) }
        let client = Self.client
        switch request {
        case .listQueues(let host, let from, let limit):
            let reports = manager.reports(host: host, from: from, limit: limit + 1)
            show {
                let rows = reports.prefix(limit).page { .object($0.members) }
                return ["queues": rows, "next": reports.dropFirst(rows.count).first?.declaration.name.topicName]
            }
        case .describeQueue(let name, let rows):
            guard let report = manager.report(of: name) else { return refuse(missing: "queue", name) }
            let bindings = manager.bindings(to: name, rows: rows)
            show { Document(report.members) + bindings.document }
        case .declareQueue(let queue): manager.declare(queue, isExclusive: false, by: client, answer())
        case .purge(let name): manager.purge(queue: name, by: client, answer { ["messages": $0] })
        case .deleteQueue(let name, let ifUnused, let ifEmpty):
            guard manager.report(of: name) != nil else { return refuse(missing: "queue", name) }
            manager.delete(queue: name, ifUnused: ifUnused, ifEmpty: ifEmpty, by: client, answer { ["messages": $0] })
        case .redrive(let name, let limit):
            manager.redrive(name, limit: limit, answer { ["moved": $0.moved, "left": $0.left] })
        case .resumeExpiry:
            let document: Document = ["wasHeld": node.replica.broker.hold != nil]
            gateways.propose([Broker.releaseOfHold]) { [unowned self] _ in
                let isHeld = node.replica.broker.hold != nil
                done(isHeld ? AdminProblem.noLeader("\(configuration.node)").response : document.response)
            }
        case .listExchanges(let host, let rows):
            let names = manager.exchangeNames(host: host)
            let reports = names[rows.clamped(to: names.indices)].compactMap {
                manager.report(ofExchange: $0, rows: 0..<0)
            }
            show {
                let rows = reports.page {
                    (Document($0.declaration.members) + ["bindingCount": $0.bindings.total]).jsonValue
                }
                return ["exchanges": rows, "exchangeCount": names.count]
            }
        case .describeExchange(let name, let rows):
            guard let report = manager.report(ofExchange: name, rows: rows) else {
                return refuse(missing: "exchange", name)
            }
            show { Document(report.declaration.members) + report.bindings.document }
        case .declareExchange(let exchange): manager.declare(exchange, answer())
        case .deleteExchange(let name, let ifUnused):
            guard manager.report(ofExchange: name, rows: 0..<0) != nil else { return refuse(missing: "exchange", name) }
            manager.delete(exchange: name, ifUnused: ifUnused, answer())
        case .bind(let binding): manager.bind(binding, by: client, answer())
        case .unbind(let binding): manager.unbind(binding, by: client, answer())
        }
    }

    func log(_ notice: QueueNotice) {
        let (name, host) = (notice.name?.name.escaped ?? "(others)", notice.name?.host.escaped ?? "")
        switch notice.kind {
        case .dropped(.unroutable):
            logger.warning(
                "messages have reached no queue, and are dropped",
                ["exchange": name, "vhost": host, "count": notice.count])
        case .dropped(let reason):
            // Many applications purge and delete queues as a matter of course.
            logger.log(
                reason == .purged || reason == .deleted ? .info : .warning, "messages dropped",
                ["queue": name, "vhost": host, "reason": reason.rawValue, "count": notice.count])
        case .diverted(let target, let problem):
            logger.warning(
                "dead letters set aside",
                ["queue": name, "vhost": host, "to": target.escaped, "reason": problem.rawValue, "count": notice.count])
        case .alarm(let alarm):
            logger.warning("a queue needs attention", ["queue": name, "vhost": host, "reason": "it " + alarm.text])
        }
    }

    /// Calls `done` with the sums of all queues; with nil if this node does not lead. Waiting requests share one count.
    func countQueues(_ done: @escaping (QueueTotals?) -> Void) {
        guard let manager = node.replica.leader?.queues else { return done(nil) }
        censusWaiters.append(done)
        if censusWaiters.count == 1 { proceed(QueueTotalsScan(manager), at: manager) }
    }

    private func proceed(_ census: QueueTotalsScan, at manager: QueueManager) {
        var census = census
        let totals = manager.isOpen ? census.proceed(limit: Self.queuesPerTurn) : nil
        if manager.isOpen, totals == nil { return loop.soon { [unowned self, census] in proceed(census, at: manager) } }
        let waiters = censusWaiters
        censusWaiters = []
        for waiter in waiters { waiter(totals) }
    }

    /// Figures of all queues together and of the first ones by name; null on a node that does not lead.
    func queuesDocument(_ totals: QueueTotals?) -> JSONValue {
        guard let totals, let manager = node.replica.leader?.queues else { return .null }
        let first = manager.reports(host: nil, from: "", limit: Self.queuesInStatus)
        return .object(
            [("count", .integer(Int64(totals.queues)))] + totals.figures
                + [("first", .array(first.map { .object($0.members) })), ("alarms", manager.alarmsDocument.jsonValue)]
                + [("expiryHeld", .bool(node.replica.broker.hold != nil))])
    }

    /// Adds the metrics of the queues, on the leader only. Sums cover all queues; only the first have their own series.
    func queueMetrics(_ totals: QueueTotals?, into page: inout MetricsPage) {
        guard let totals, let manager = node.replica.leader?.queues else { return }
        page.gauge("holdfast_queues", "queues in all virtual hosts", totals.queues)
        let isHeld = node.replica.broker.hold != nil
        page.gauge("holdfast_expiry_held", "1 while the queues of a restored backup do not expire", isHeld ? 1 : 0)
        page.gauge("holdfast_queues_with_alarm", "queues that need attention", manager.alarms(limit: 0).count)
        page.add(queues: [("", totals)], prefix: "holdfast_queues")
        // Exclusive queues have random names and short lives. Each would leave its series in Prometheus.
        let reports = manager.reports(host: nil, from: "", limit: configuration.queuesInMetrics, withExclusive: false)
        let series = reports.map { report -> (String, any QueueFigures) in
            let name = report.declaration.name
            let (host, queue) = (MetricsPage.escaped(name.host), MetricsPage.escaped(name.name))
            return ("vhost=\"\(host)\",queue=\"\(queue)\"", report)
        }
        page.add(queues: series, prefix: "holdfast_queue")
    }
}

extension MetricsPage {
    fileprivate mutating func add(queues: [(labels: String, figures: any QueueFigures)], prefix: String) {
        func gauges(_ name: String, _ help: String, _ value: (any QueueFigures) -> Int) {
            for queue in queues { gauge("\(prefix)_\(name)", help, value(queue.figures), labels: queue.labels) }
        }
        func counters(_ name: String, _ help: String, _ value: (QueueCounters) -> UInt64) {
            for queue in queues {
                counter("\(prefix)_\(name)_total", help, value(queue.figures.counters), labels: queue.labels)
            }
        }
        gauges("ready", "messages that wait for a consumer") { $0.ready }
        gauges("unacked", "messages that consumers hold, or that wait to become dead letters") { $0.unacked }
        gauges("dead_letters_waiting", "messages that wait to become dead letters") { $0.deadLettersWaiting }
        gauges("consumers", "subscribed consumers") { $0.consumers }
        gauges("oldest_unacked_seconds", "age of the oldest message that is not acked") {
            Int(clamping: ($0.oldestMilliseconds ?? 0).converted(from: .milliseconds, to: .seconds))
        }
        counters("published", "messages stored under this leader") { $0.published }
        counters("delivered", "deliveries by this leader") { $0.delivered }
        counters("acked", "messages acked under this leader") { $0.acked }
        counters("redelivered", "deliveries with the flag redelivered") { $0.redelivered }
        counters("dead_lettered", "messages moved as dead letters") { $0.deadLettered }
        counters("dropped", "messages gone without an ack, for any reason") { $0.dropped }
        for queue in queues {
            // The sums have all reasons from the start, so that an alert sees the first drop.
            let drops = queue.figures.counters.drops
            for reason in DropReason.allCases where queue.labels.isEmpty || drops[reason] != nil {
                counter(
                    "\(prefix)_drops_total", "messages gone without an ack, by reason", drops[reason] ?? 0,
                    labels: (queue.labels.isEmpty ? "" : queue.labels + ",") + "reason=\"\(reason.rawValue)\"")
            }
        }
    }
}

extension AdminProblem {
    static func missing(_ kind: String, _ name: QueueName) -> AdminProblem {
        AdminProblem(404, "not-found", "no \(kind) '\(name.name.escaped)' in vhost '\(name.host.escaped)'")
    }

    fileprivate init(_ refusal: QueueError) {
        switch refusal.kind {
        case .notFound: self.init(404, "not-found", refusal.text)
        case .locked, .conflict: self.init(409, "conflict", refusal.text)
        case .forbidden: self.init(403, "forbidden", refusal.text)
        case .notLeading: self = .outcomeUnknown
        }
    }
}
