import HoldfastAccess
import HoldfastAdminAPI
import HoldfastAdminCore
import HoldfastBroker
import HoldfastBytes
import HoldfastConfiguration
import HoldfastDefinitions
import HoldfastGatewayCore
import HoldfastListeners
import HoldfastMonitoring
import HoldfastNode
import HoldfastOperations
import HoldfastPorts
import HoldfastQueues
import HoldfastReports
import HoldfastSystemIO

/// Translates RabbitMQ's management HTTP API into our own operations. Only the event loop uses it.
package final class ManagementAPI: AdminHandler {
    static let headers = [(name: "Cache-Control", value: "no-store"), ("X-Content-Type-Options", "nosniff")]
    static let leaderTimeout = Duration.seconds(12)
    /// Maximum time to wait for an import of definitions to finish before responding.
    static let importTime = Duration.seconds(120)
    /// Maximum size of a body, in bytes. Only messages and definitions may be larger.
    private static let smallBody = 128 << 10
    /// Maximum number of JSON values in a client's body. A parsed value takes many times the memory of its text.
    private static let maximumValues = 10_000
    /// Number of logged changes that a user may make at once, and the time for each further one.
    private static let changeLimit = (burst: 1000, interval: Duration.milliseconds(100))

    package let context: AdminContext
    let totals: QueueTotalsReader
    /// Open ports for RabbitMQ's clients and tools, with RabbitMQ's names of their protocols.
    var listeners: [(name: String, address: Address)] = []
    var rates = RateTable()
    /// Time at which each user has the whole burst of `changeLimit` again.
    private var burstRestoredAt: [ByteString: Instant] = [:]

    package init(_ context: AdminContext, _ totals: QueueTotalsReader) {
        self.context = context
        self.totals = totals
        listeners = (amqp.map(context.listeners.configurations) ?? []).map {
            ($0.listener.usesTLS ? "amqp/ssl" : "amqp", $0.address)
        }
        context.forwarder.managementHandler = { [unowned self] in servePeer($0, $1, $2) }
    }

    // MARK: Requests of clients

    func checkTag(_ call: ManagementCall) throws(AdminError) {
        let tag = call.has(.management) ? call.route.tag : .management
        if call.has(tag) { return }
        let advice =
            call.tags.contains(ByteString(tag.rawValue))
            ? "; an access rule forbids this user to alter the cluster"
            : context.configuration.management.needsAuthentication ? "" : "; see the setting management-guest-tags"
        throw .notAuthorised("Not \(tag.rawValue) user" + advice)
    }

    private func checkVirtualHost(_ call: ManagementCall) throws(AdminError) {
        guard let host = call.host else { return }
        guard replica.hasVirtualHost(host) else { throw .objectNotFound }
        if call.route.tag == .policymaker, call.method != "GET", !call.isAdministrator,
            call.permissions?.allowPolicies(in: host) != true
        {
            throw .notAuthorised(
                "a policymaker needs '.*' to configure, write and read in the virtual host, and must have no deny rule")
        }
        guard call.mayOpen(host) || call.segments[0] == "vhosts" && call.has(.monitoring) else {
            throw .notAuthorised("User not authorised to access virtual host")
        }
    }

    private func bodyLimit(of call: ManagementCall) -> Int {
        switch (call.method, call.segments[0]) {
        case ("POST", "definitions"): min(ImportOptions.maximumBytes, context.configuration.maximumRequestBytes)
        case ("POST", "exchanges"): replica.settings.maximumBodyBytes / 3 * 4 + Self.smallBody
        default: Self.smallBody
        }
    }

    /// Whether the request or its response can take many MiB of memory.
    func isLarge(_ call: ManagementCall) -> Bool {
        let size = call.http.map { $0.request.isChunked ? bodyLimit(of: call) : $0.request.bodyLength } ?? 0
        return size > Self.smallBody || call.sortField != nil || call.segments[0] == "definitions"
            || call.method == "POST" && call.segments[0] == "queues"
    }

    /// Reads the body and runs the request. The user may have changed by then, so the tags are checked again.
    func serve(_ call: ManagementCall, currentTags: @escaping () -> [ByteString]) {
        let proceed = { [self] (isCurrent: Bool) in
            call.attempt { () throws(AdminError) in
                guard isCurrent else { throw .noLeader(localID) }
                call.tags = currentTags()
                try checkTag(call)
                if let error = missingDefinitions, call.route.target != .local, call.segments[0] != "definitions" {
                    throw error
                }
                try checkVirtualHost(call)
                dispatch(call)
            }
        }
        call.http?.reply.readBody(limit: bodyLimit(of: call)) { [self] body in
            call.body = body
            if call.segments[0] == "definitions", let request = call.http?.request, request.isForm {
                guard let file = request.formField("file", in: body) else {
                    return call.fail(.badRequest("the form has no field 'file'"))
                }
                call.body = file
            }
            if call.route.target == .local { proceed(true) } else { catchUp(proceed) }
        }
    }

    /// Writes a change to the audit log. Suppressing lines could hide a change, so a user who exceeds `changeLimit`
    /// gets delayed responses instead. Administrators are not delayed.
    private func audit(_ call: ManagementCall) {
        let path = "/api/\(call.segments.map { $0.percentEncoded(keeping: "-._~") }.joined(separator: "/"))"
        let account = call.permissions?.client.user ?? ""
        let host = call.permissions?.client.host ?? ""
        let hasFields = call.method != "DELETE" && call.segments[0] != "definitions"
        let body = hasFields ? HTTPResponse(contentType: "application/json", body: call.body).document : nil
        let event = AuditEvent(
            .change, user: account, host: host, listener: ManagementPort.listenerName,
            action: "\(call.method) \(call.segments[0])", resource: path,
            details: AuditLog.details(Document(body).members))
        if call.isAdministrator { return context.audit.record(event, isTrusted: true) }
        call.respond = { [self, respond = call.respond] response in
            if response.status / 100 == 4 { return respond(response) }
            context.audit.record(event)
            let now = context.loop.now
            let (burst, interval) = Self.changeLimit
            if burstRestoredAt[account] == nil { burstRestoredAt = burstRestoredAt.filter { $0.value > now } }
            let restored = max(burstRestoredAt[account] ?? now, now) + interval
            burstRestoredAt[account] = restored
            let delay = (restored - now) - interval * burst
            if delay > .zero { context.loop.schedule(after: delay) { respond(response) } } else { respond(response) }
        }
    }

    private func dispatch(_ call: ManagementCall) {
        if call.method == "DELETE" || call.route.target == .leader { audit(call) }
        guard call.route.target == .leader else { return run(call) }
        let words = [call.permissions?.client.user ?? "", ByteString(call.method)] + call.segments
        let isImport = call.method == "POST" && call.segments[0] == "definitions"
        send(words, call.body, to: replica.leaderID, Self.leaderTimeout + (isImport ? Self.importTime : .zero)) {
            [self] response in
            guard let response else { return call.fail(.noResponse) }
            // A new user can then log in at this node at once.
            catchUp { _ in call.respond(response) }
        }
    }

    private func run(_ call: ManagementCall) {
        let handle = { [self] (json: Result<JSONValue, AdminError>) in
            scans.schedule { [self] in
                call.attempt { () throws(AdminError) in
                    call.fields = DefinitionFields(
                        try json.get(), isMessage: call.method == "POST" && call.segments[0] == "exchanges")
                    try call.route.handler(self)(call)
                }
            }
        }
        if call.body.isEmpty || call.method == "DELETE" || call.segments[0] == "definitions" {
            return handle(.success(.null))
        }
        replica.compute({ [body = call.body] in Result { () throws(AdminError) in try Self.parse(body) } }, handle)
    }

    private static func parse(_ body: ByteSlice) throws(AdminError) -> JSONValue {
        var values = 0
        var isInText = false
        var isEscaped = false
        body.withUnsafeBytes { bytes in
            for byte in bytes {
                if byte == UInt8(ascii: "\""), !isEscaped { isInText.toggle() }
                isEscaped = !isEscaped && byte == UInt8(ascii: "\\")
                if !isInText, ",[{".utf8.contains(byte) { values += 1 }
            }
        }
        guard values <= maximumValues else { throw .badRequest("the body has more than \(maximumValues) values") }
        return .object(try body.jsonMembers())
    }

    // MARK: Requests between nodes

    /// Runs a request on `node`, which may be this one. `completion` gets nil if that node does not respond.
    private func send(
        _ words: [ByteString], _ body: ByteSlice, to node: NodeID?, _ timeout: Duration,
        _ completion: @escaping (HTTPResponse?) -> Void
    ) {
        let path = ByteString("\(AdminForwarder.managementPrefix)\(words.jsonValue.encoded)")
        if node == localID { return servePeer(path, body, completion) }
        if !context.forwarder.send(path, body, to: node, timeout: timeout, completion) { completion(nil) }
    }

    private func servePeer(_ path: ByteString, _ body: ByteSlice, _ respond: @escaping Responder) {
        do {
            let list = try JSONValue(parsing: path.dropFirst(AdminForwarder.managementPrefix.count).description)
            let words = list.elements.compactMap(\.name?.unescaped)
            let call = try ManagementCall(
                words.dropFirst().first?.description ?? "", Array(words.dropFirst(2)), respond)
            call.user = words[0]
            call.body = body
            run(call)
        } catch {
            respond(AdminError.badRequest("node \(localID) cannot read the forwarded request").managementResponse)
        }
    }

    /// Asks `nodes` for a report, in parallel. `completion` gets the reports of those that have responded.
    func ask(
        _ nodes: [NodeID], for report: ByteString, _ question: Document = [:], within timeout: Duration = .seconds(3),
        _ completion: @escaping ([NodeID: Report<ManagementPeerFields>]) -> Void
    ) {
        var reports = [NodeID: Report<ManagementPeerFields>]()
        var missing = nodes.count
        if nodes.isEmpty { completion(reports) }
        let body = question.members.isEmpty ? .empty : question.response.body
        for node in nodes {
            send(["", ByteString(ManagementRoute.peerMethod), report], body, to: node, timeout) { [self] response in
                replica.compute({ response?.status == 200 ? response?.document : nil }) {
                    reports[node] = $0.flatMap(Report.init(reading:))
                    missing = missing - 1
                    if missing == 0 { completion(reports) }
                }
            }
        }
    }

    /// Waits until this node has applied all that is committed now. `completion` gets false if no leader responds.
    private func catchUp(_ completion: @escaping (Bool) -> Void) {
        ask(replica.leaderID.map { [$0] } ?? [], for: "index", within: Self.leaderTimeout) { [self] reports in
            guard let index = reports.first?.value.index else { return completion(false) }
            hub.acknowledgements.whenApplied(UInt64(clamping: index), deadline: hub.now + Self.leaderTimeout) { done in
                self.context.loop.soon { completion(done) }
            }
        }
    }

    func reportIndex(_ call: ManagementCall) throws(AdminError) {
        try manager().whenStored { [self] isLeader in
            isLeader ? call.send([\.index: replica.appliedIndex] as Report<ManagementPeerFields>) : call.fail(.notReady)
        }
    }

    func manager() throws(AdminError) -> QueueManager {
        guard let manager = replica.leader?.queues, manager.isOpen else { throw .notReady }
        return manager
    }

    /// Builds the rows for the keys of `ManagementList.Item`s. The row of a deleted item is null. `completion` gets
    /// nil if the keys are those of queues, and this node does not lead.
    func rows(for keys: [JSONValue], _ completion: @escaping ([JSONValue]?) -> Void) {
        let manager = replica.leader?.queues
        let areQueues = keys.first?.text == nil
        let row = areQueues ? { self.queueRow($0, manager) } : clientRows()
        var rows: [JSONValue] = []
        scans.run(keys, { rows.append(row($0).jsonValue) }) {
            completion(!areQueues || manager?.isOpen == true ? rows : nil)
        }
    }

    func reportRows(_ call: ManagementCall) {
        rows(for: call.fields["keys"]?.elements ?? []) { [self] rows in
            guard let rows else { return call.fail(.notReady) }
            compute(call.respond) { ([\.rows: rows] as Report<ManagementPeerFields>).document }
        }
    }
}
