import HoldfastAccess
import HoldfastAdminCore
import HoldfastBroker
import HoldfastBytes
import HoldfastDefinitions
import HoldfastGatewayCore
import HoldfastLeaderProxy
import HoldfastMonitoring
import HoldfastNode
import HoldfastOperations
import HoldfastPorts
import HoldfastReports
import HoldfastSystemIO

/// Router of `/api/v1/`. It runs each request on the node that its `AdminRoute` names. Only the event loop uses it.
package final class AdminAPI: AdminHandler {
    package static let prefix: ByteString = "/api/v1"

    private static let cacheLifetime = Duration.milliseconds(500)
    /// Cache lifetime for each topic or queue that a listing scans. Scanning one takes under a microsecond, so a caller
    /// that polls uses less than 1 % of a core.
    private static let cacheLifetimePerTopic = Duration.microseconds(100)
    /// Maximum time to wait for the leader's response to a cached read. The leader may itself wait for other nodes.
    private static let readTimeout = AdminForwarder.reportTimeout * 2
    /// Maximum time to wait for the response to a request that only the leader can serve.
    private static let leaderTimeout = Duration.seconds(10)
    /// Maximum time to wait for the leader's response to a change.
    private static let changeTimeout = Duration.seconds(12)
    /// Maximum time to wait until this node has applied a change. The response is then sent anyway.
    private static let applyTimeout = Duration.seconds(1)
    /// Maximum number of requests that wait for a scan or for a search of messages.
    private static let maximumPending = 256
    /// Follow-up requests of a backup or a restore. They are not audited; only the request that starts it is.
    private static let unloggedSteps: Set<ByteString> = [
        "/backup/index", "/backup/state", "/backup/entries", "/backup/end", "/restore/records",
    ]

    package let context: AdminContext
    private let resources: AdminResources
    private let cache: ResponseCache
    /// Peers that were connected when the cached responses were computed.
    private var peersOfCache: Set<NodeID> = []

    package init(_ context: AdminContext, _ resources: AdminResources) {
        self.context = context
        self.resources = resources
        cache = ResponseCache(context.loop)
        context.forwarder.serve { [unowned self] in handleForwarded($0, $1, $2) }
    }

    package func onRoleChange() {
        resources.overview.onRoleChange()
        context.alarms.noteLeader()
        cache.removeAll()
    }

    /// Handles a caller's request that `AdminGuard` or `AdminAuthenticator` has accepted.
    package func handle(_ request: HTTPRequest, from caller: AdminCaller, _ send: @escaping Responder) {
        let respond = { (response: HTTPResponse) in
            var response = response
            response.headers = [("Cache-Control", "no-store"), ("X-Content-Type-Options", "nosniff")]
            send(response)
        }
        let path = request.path.dropFirst(Self.prefix.count)
        guard let route = AdminRoute.published[path] else {
            let known = AdminRoute.published.keys.sorted().joined(separator: " ")
            return respond(AdminError(404, "not-found", "there is no \(request.path); there are \(known)").response)
        }
        guard (route.method == .post) == (request.method == "POST") else {
            return respond(AdminError.wrongMethod(request.path, expected: route.method.rawValue).response)
        }
        // Requiring these types prevents cross-site request forgery. A browser sends them to another site only after a
        // preflight request, and this port rejects preflights.
        let type: ByteString =
            RestoreResource.binaryPaths.contains(path) ? "application/octet-stream" : "application/json"
        if route.method == .post, request.header("content-type")?.lowercased().hasPrefix(type) != true {
            let message = "\(request.path) requires Content-Type: \(type)"
            return respond(AdminError(415, "bad-request", message).response)
        }
        let body = route.method == .post ? request.body : request.queryAsJSON
        let runHere = { [self] (respond: @escaping Responder) in run(route, path, body, caller, respond) }
        let isConsistent = route.target == .preferLeader && request.query("consistent") == "true"
        let forward = { [self] (timeout: Duration, respond: @escaping Responder) in
            let isSent = sendToLeader(path, body, from: caller, timeout: timeout) {
                respond($0 ?? AdminError.noResponse.response)
            }
            if !isSent { runHere(respond) }
        }
        switch isConsistent ? .leader : route.target {
        case .local where route.isScan: readCatchingUp(runHere, respond)
        case .local, .peer: runHere(respond)
        // A response for a user with limited permissions neither comes from the cache nor enters it.
        case .allNodes where caller.isLimited || PermissionCheck(caller, context)?.isStranger == true: runHere(respond)
        case .preferLeader where caller.isLimited: readFromLeader(caller.forwarding(path), body, runHere, respond)
        case .allNodes: cached(path, body, respond, runHere)
        case .preferLeader: cached(path, body, respond) { readFromLeader(path, body, runHere, $0) }
        case .leader: forward(Self.leaderTimeout, respond)
        case .leaderThenApply: forward(Self.changeTimeout, afterApplying(respond))
        }
    }

    private func handleForwarded(_ path: ByteString, _ body: ByteSlice, _ respond: @escaping Responder) {
        respondToErrors(respond) { () throws(AdminError) in
            let (caller, own) = try AdminCaller.split(path, hub)
            guard let route = AdminRoute.all[own], route.target != .local, route.target != .allNodes else {
                throw .unknownPath(path)
            }
            run(route, own, body, caller, respond)
        }
    }

    // MARK: Choosing the node

    private func cached(
        _ path: ByteString, _ body: ByteSlice, _ respond: @escaping Responder, _ compute: (@escaping Responder) -> Void
    ) {
        // A cached response must not count a node as up after its link has closed.
        if peersOfCache != node.connectedPeers { cache.removeAll() }
        peersOfCache = node.connectedPeers
        let scanned = path == "/topics" || path == "/queues" ? broker.topicCount : 0
        let lifetime = max(Self.cacheLifetime, Self.cacheLifetimePerTopic * scanned)
        cache.respond(to: "\(path)\(ByteString(body))", lifetime: lifetime, respond, compute)
    }

    /// Forwards a request with its caller. Returns false if this node leads, or if no leader is connected.
    private func sendToLeader(
        _ path: ByteString, _ body: ByteSlice, from caller: AdminCaller, timeout: Duration,
        _ completion: @escaping (HTTPResponse?) -> Void
    ) -> Bool {
        context.forwarder.send(caller.forwarding(path), body, to: replica.leaderID, timeout: timeout, completion)
    }

    /// Forwards a read. `fallback` runs if this node leads, or if no leader responds.
    private func readFromLeader(
        _ path: ByteString, _ body: ByteSlice, _ fallback: @escaping (@escaping Responder) -> Void,
        _ respond: @escaping Responder
    ) {
        let readHere = { [self] in
            // The leader may know a name that this node does not.
            fallback { [self] in
                respond($0.status == 404 && !replica.isLeader ? AdminError.noLeader(localID).response : $0)
            }
        }
        let isSent = context.forwarder.send(path, body, to: replica.leaderID, timeout: Self.readTimeout) { response in
            guard let response else { return readHere() }
            respond(response)
        }
        if !isSent { readHere() }
    }

    /// Reads this node's state. If that lacks a name, the node catches up with the leader and reads again. An unknown
    /// queue can also cause a 403, because a virtual host permission covers only the topics of queues.
    private func readCatchingUp(_ read: @escaping (@escaping Responder) -> Void, _ respond: @escaping Responder) {
        read { [self] response in
            guard response.status == 404 || response.status == 403 else { return respond(response) }
            hub.proxy.catchUp(deadline: hub.now + Self.readTimeout) { [self] error in
                error == nil ? read(respond) : respond(AdminError.noLeader(localID).response)
            }
        }
    }

    /// Delays the response to a change until this node has applied the change, so that the caller can read it here.
    private func afterApplying(_ respond: @escaping Responder) -> Responder {
        { [self] response in
            let finish = { [self] in
                cache.removeAll()
                respond(response)
            }
            guard response.status == 200, let leader = replica.leaderID, leader != localID else { return finish() }
            context.forwarder.gather("/entry", [:], from: [leader], as: PeerFields.self) { [self] documents in
                let index = UInt64(clamping: documents[0]?.applied ?? 0)
                hub.acknowledgements.whenApplied(index, deadline: hub.now + Self.applyTimeout) { _ in finish() }
            }
        }
    }

    // MARK: Running the handler

    /// Checks a user's permissions, and logs a change.
    private func authorize(_ parameters: Parameters, isChange: Bool) throws(AdminError) {
        if parameters.caller.hasNoPermissions { throw .authenticationFailed }
        let check = PermissionCheck(parameters.caller, context)
        let members = parameters.unread
        try check?.require(for: parameters)
        guard isChange, !Self.unloggedSteps.contains(parameters.path) else { return }
        let event = parameters.caller.event(
            .change, "\(Self.prefix)\(parameters.path)", AuditLog.resource(members), AuditLog.details(members))
        context.audit.record(event, isTrusted: check?.isAdministrator ?? true)
    }

    private func run(
        _ route: AdminRoute, _ path: ByteString, _ body: ByteSlice, _ caller: AdminCaller,
        _ respond: @escaping Responder
    ) {
        respondToErrors(respond) { () throws(AdminError) in
            let parses = path != DefinitionResource.importPath && !RestoreResource.binaryPaths.contains(path)
            var parameters = try Parameters(path: path, body: body, parses: parses)
            parameters.caller = caller
            if route.target == .leader || route.target == .leaderThenApply, !replica.isLeader {
                throw .noLeader(localID)
            }
            if route.target != .peer { try authorize(parameters, isChange: route.method == .post) }
            let handler = route.handler(resources)
            // The rules may change while a request waits for its turn, and while a read runs.
            let check = route.target == .peer ? nil : PermissionCheck(caller, context)
            let checkAgain = { [parameters] () throws(AdminError) -> Void in try check?.require(for: parameters) }
            let respond = { (response: HTTPResponse) in
                respondToErrors(respond) { () throws(AdminError) in
                    if route.method == .get, response.status == 200 { try checkAgain() }
                    respond(response)
                }
            }
            guard route.isScan else { return try handler(&parameters, respond) }
            guard scans.count + resources.messages.pendingSearches < Self.maximumPending else {
                throw AdminError(503, "busy", "node \(localID) has too many requests of this kind; try again")
            }
            scans.schedule {
                respondToErrors(respond) { () throws(AdminError) in
                    try checkAgain()
                    try handler(&parameters, respond)
                }
            }
        }
    }
}

extension HTTPRequest {
    /// The query as a JSON object of strings. The query is forwarded to the leader in this form.
    fileprivate var queryAsJSON: ByteSlice {
        ByteSlice(utf8: JSONValue.object(query.map { ($0.name, .name($0.value)) }).encoded)
    }
}
