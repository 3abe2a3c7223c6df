import HoldfastSystemIO

/// Decides who may use the admin port. Every request passes it before it is routed, so new routes are protected, too.
struct AdminGuard {
    /// Paths for load balancers and container engines, which often cannot send a token.
    fileprivate static let probes = ["/health/live", "/health/ready"]

    /// Accepted tokens; nil if the node has no key.
    private let tokens: [(scope: AdminToken.Scope, token: AdminToken)]?
    /// Accepted host names, in lower case.
    private let names: [String]
    private let hasOpenReads: Bool
    /// Whether every process on this machine can read all messages as a client, so that a token would protect nothing.
    private var hasOpenClients = false

    init(key: ClusterKey?, names: [String], hasOpenReads: Bool) {
        tokens = key.map { key in AdminToken.Scope.allCases.map { ($0, AdminToken($0, key: key)) } }
        self.names = ["localhost"] + names.map { $0.lowercased() }
        self.hasOpenReads = hasOpenReads
    }

    init(key: ClusterKey?, _ configuration: Configuration) {
        let own = [configuration.adminListen, configuration.kafkaAdvertise, configuration.peers[configuration.node]]
        self.init(
            key: key, names: own.compactMap { $0?.host } + configuration.trust.adminHosts,
            hasOpenReads: configuration.trust.hasOpenReads)
        hasOpenClients = !configuration.access.checksClients
    }

    /// Reason to refuse `request`; nil if it may be served. `isLocal` is true if it comes from a loopback address.
    func problem(with request: HTTPRequest, isLocal: Bool = false) -> AdminProblem? {
        browserProblem(request) ?? tokenProblem(request, isLocal: isLocal)
    }

    /// Rights of the token in `request`, for `/api/v1/access`.
    func access(of request: HTTPRequest, isLocal: Bool) -> Document {
        let scope = scope(of: request)
        let isShown = scope == .admin || scope == .messages || showsMessages(to: request, isLocal: isLocal)
        return ["token": scope?.rawValue ?? "none", "messages": isShown]
    }

    /// Nil if the request has no token of this cluster.
    func scope(of request: HTTPRequest) -> AdminToken.Scope? {
        guard let token = Self.bearer(of: request).flatMap({ AdminToken($0) }) else { return nil }
        return tokens?.first { $0.token == token }?.scope
    }

    /// Whether the content of messages needs no token. A proxy on this machine does not make its callers local.
    /// A token for figures limits its request all the same, so that an operator can try it out.
    private func showsMessages(to request: HTTPRequest, isLocal: Bool) -> Bool {
        let isProxied = ["forwarded", "x-forwarded-for", "via"].contains { request.header($0) != nil }
        return hasOpenReads && hasOpenClients && isLocal && !isProxied && scope(of: request) != .read
    }

    private static func bearer(of request: HTTPRequest) -> String? {
        let words = request.header("authorization")?.split(separator: " ") ?? []
        return words.count == 2 && words[0].lowercased() == "bearer" ? String(words[1]) : nil
    }

    /// Recognises requests of foreign web pages. A page can point its own name at this port (DNS rebinding), but the
    /// browser then sends that name as Host. A request without Host does not come from a browser.
    private func browserProblem(_ request: HTTPRequest) -> AdminProblem? {
        let host = request.header("host")?.lowercased()
        if let host, !isOwn(host) {
            let words = "'\(host.prefix(100))' is not a name of this node; use its address, or set admin-hosts"
            return AdminProblem(403, "foreign-host", words)
        }
        guard let origin = request.header("origin")?.lowercased() else { return nil }
        if let host, origin == "http://" + host || origin == "https://" + host { return nil }
        return AdminProblem(403, "foreign-origin", "pages of '\(origin.prefix(100))' may not use the admin port")
    }

    /// Whether `host`, with or without a port, is an address or a name of this node.
    private func isOwn(_ host: String) -> Bool {
        guard let name = (Address(host) ?? Address(host + ":80"))?.host else { return false }
        return names.contains(name) || isAddressLiteral(name)
    }

    private func tokenProblem(_ request: HTTPRequest, isLocal: Bool) -> AdminProblem? {
        let isRead = request.method == "GET" || request.method == "HEAD"
        let isContent = request.path == AdminAPI.prefix + "/messages"
        let isOpen = isContent ? showsMessages(to: request, isLocal: isLocal) : hasOpenReads
        if isRead, isOpen || Self.probes.contains(request.path) || PageFiles.has(request.path) { return nil }
        guard tokens != nil else {
            return AdminProblem(
                403, "no-key", "this node has no cluster key, so it accepts no token; "
                    + "copy \(ClusterKey.fileName) into its data directory and restart it")
        }
        guard Self.bearer(of: request) != nil else {
            return AdminProblem(
                401, "no-token", "this request needs a token ('holdfast help token'): give a command --key-file or "
                    + "--token-file, or send the header 'Authorization: Bearer TOKEN'")
        }
        guard let scope = scope(of: request) else {
            return AdminProblem(
                401, "wrong-token", "the token was not made with this cluster's key; check --key-file or --token-file")
        }
        if !isRead, scope != .admin {
            return AdminProblem(403, "read-only", "this token may only read; 'holdfast token' makes one for changes")
        }
        guard isContent, scope == .read else { return nil }
        return AdminProblem(403, "figures-only", "this token reads no messages; make one with --read-messages")
    }
}

extension HoldfastServer {
    /// Answers a request of the admin port, unless `adminGuard` refuses it.
    func admitAdmin(_ request: HTTPRequest, _ reply: HTTPReply) {
        guard let problem = adminGuard.problem(with: request, isLocal: reply.isLocal) else {
            return answerWithinShare(request, reply)
        }
        if adminRefusals.shouldLog("\(reply.clientHost) \(problem.code)", now: loop.now) {
            logger.warning("refused an admin request", ["address": reply.clientHost, "reason": problem.words])
        }
        var response = problem.response
        if problem.status == 401 { response.headers.append(("WWW-Authenticate", "Bearer")) }
        reply.send(response)
    }

    /// Most requests of one host that wait for their answers. They count on when their connections have ended.
    private static let requestsPerHost = 64

    private func answerWithinShare(_ request: HTTPRequest, _ reply: HTTPReply) {
        if AdminGuard.probes.contains(request.path) || adminGuard.scope(of: request) == .admin {
            return answerAdmin(request, reply)
        }
        let host = reply.clientHost
        guard openAdminRequests[host, default: 0] < Self.requestsPerHost else {
            let words = "\(Self.requestsPerHost) requests of \(host) wait for their answers; ask again"
            return reply.send(AdminProblem(503, "busy", words).response)
        }
        openAdminRequests[host, default: 0] += 1
        reply.onEnd = { [weak self] in
            self?.openAdminRequests[host]? -= 1
            if self?.openAdminRequests[host] == 0 { self?.openAdminRequests[host] = nil }
        }
        answerAdmin(request, reply)
    }
}

extension HTTPReply {
    var isLocal: Bool { Address(clientHost + ":80").map { isLoopbackAddress($0.host) } ?? false }
}
