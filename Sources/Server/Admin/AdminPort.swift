import HoldfastBytes
import HoldfastNode
import HoldfastSystemIO

/// HTTP server for operators. It checks each request with `AdminGuard`, and then serves the API, the browser page,
/// `/metrics`, `/status` or a health probe.
final class AdminPort {
    /// Maximum number of pending requests from one host. A request counts even after its connection has ended.
    private static let maximumRequestsPerHost = 64

    let api: AdminAPI
    let management: ManagementPort
    private let context: AdminContext
    private let adminGuard: AdminGuard
    private let status: StatusReporter
    private var metrics: MetricsReporter?
    private var server: HTTPServer?
    private(set) var refusals = RefusalLogFilter()
    /// Number of pending requests, by host.
    private var pendingRequests: [String: Int] = [:]

    /// Opens the port, unless it has TLS.
    init(_ context: AdminContext, _ adminGuard: AdminGuard, disk: SystemDiskQueue) throws(SystemError) {
        self.context = context
        self.adminGuard = adminGuard
        let (lags, queues) = (GroupLagReader(context), QueueTotalsReader(context))
        status = StatusReporter(context, lags, queues)
        api = AdminAPI(context, AdminResources(context, status, lags))
        management = ManagementPort(ManagementAPI(context, queues), adminGuard)
        metrics = MetricsReporter(context, lags, queues, disk: disk, port: self)
        let address = context.configuration.adminListen
        var settings = HTTPServerSettings(host: address.host, port: address.port)
        // Allow more connections if file descriptors permit: each browser keeps up to six open.
        let affordable = (ProcessMetrics.descriptorLimit ?? 0) / 16
        settings.maximumConnections = min(max(affordable, settings.maximumConnections), 512)
        settings.adoptsConnections = context.configuration.trust.adminFiles != nil
        settings.pathLimits = [AdminAPI.prefix + "/message/send": 64 << 10]
        settings.uploadLimit = { head in
            if RestoreResource.binaryPaths.contains(where: { head.path == AdminAPI.prefix + $0 }) {
                return adminGuard.scope(of: head) == .admin ? RestoreResource.maximumBytes : nil
            }
            let isImport = head.path == AdminAPI.prefix + DefinitionResource.importPath
            return isImport && adminGuard.scope(of: head) == .admin ? ImportOptions.maximumBytes : nil
        }
        server = try HTTPServer(loop: context.loop, settings: settings) { [unowned self] in admit($0, $1) }
    }

    /// Opens the port if it has TLS. The clients' limit for a host does not apply: it would lock out administrators.
    func startTLS() throws(ServerError) {
        guard let files = context.configuration.trust.adminFiles else { return }
        do {
            try server?.startTLS(files, hosts: HostLimit(maximum: .max, logger: context.logger), logger: context.logger)
        } catch {
            throw .configuration(ConfigurationError(error.description))
        }
    }

    var evictedConnections: UInt64 { server?.evictedConnections ?? 0 }

    func close() {
        server?.close()
        management.close()
    }

    private func admit(_ request: HTTPRequest, _ reply: HTTPReply) {
        let host = reply.clientHost
        if let error = adminGuard.check(request, isLocal: reply.isLocal) {
            if refusals.shouldLog("\(host) \(error.code)", now: context.loop.now) {
                context.logger.warning("refused an admin request", ["address": host, "reason": error.message])
            }
            var response = error.response
            if error.status == 401 { response.headers.append(("WWW-Authenticate", "Bearer")) }
            return reply.send(response)
        }
        if AdminGuard.probes.contains(request.path) || adminGuard.scope(of: request) == .admin {
            return route(request, reply)
        }
        guard pendingRequests[host, default: 0] < Self.maximumRequestsPerHost else {
            let message = "\(Self.maximumRequestsPerHost) requests of \(host) wait for their answers; ask again"
            return reply.send(AdminError(503, "busy", message).response)
        }
        pendingRequests[host, default: 0] += 1
        reply.onEnd = { [weak self] in
            self?.pendingRequests[host]? -= 1
            if self?.pendingRequests[host] == 0 { self?.pendingRequests[host] = nil }
        }
        route(request, reply)
    }

    private func route(_ request: HTTPRequest, _ reply: HTTPReply) {
        let path = request.path
        if path.hasPrefix(AdminAPI.prefix + "/"), !PageFiles.has(path) {
            return api.handle(request, access: adminGuard.access(of: request, isLocal: reply.isLocal), reply.send)
        }
        let serve: (@escaping Responder) -> Void
        switch path {
        case "/metrics": serve = { [metrics] in metrics?.respond($0) }
        case "/status": serve = status.respond
        case "/health/live": serve = { $0(.text("alive\n")) }
        case "/health/ready": serve = { [status, api] in $0(api.missingDefinitions ?? status.readiness) }
        default:
            guard let file = PageFiles.response(to: request) else {
                let message = "there is no \(path); the API is below \(AdminAPI.prefix)/"
                return reply.send(AdminError(404, "not-found", message).response)
            }
            serve = { $0(file) }
        }
        if request.method == "POST" { return reply.send(AdminError.wrongMethod(path, expected: .get).response) }
        serve(reply.send)
    }
}

extension HTTPReply {
    /// Whether the caller has a loopback address.
    var isLocal: Bool { Address(clientHost + ":80").map { isLoopbackAddress($0.host) } ?? false }
}
