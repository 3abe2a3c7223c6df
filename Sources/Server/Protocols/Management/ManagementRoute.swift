import HoldfastBytes

/// One operation of the management API.
struct ManagementRoute: Sendable {
    typealias Handler = (ManagementCall) throws(AdminError) -> Void

    enum Target {
        /// The node that received the request, even without a leader.
        case local
        /// The node that received the request, after it has applied all that was committed before.
        case current
        /// The leader, after the receiving node has checked the rights.
        case leader
    }

    /// Method of the requests between nodes. The HTTP server does not accept it.
    static let peerMethod = "PEER"

    private let method: String
    /// Paths after "/api". "V" stands for a virtual host, and "*" for any other name.
    private let patterns: [[ByteString]]
    let tag: ManagementTag
    let target: Target
    let handler: @Sendable (ManagementAPI) -> Handler

    /// `text` has the method and the paths.
    private init(
        _ text: String, _ tag: ManagementTag = .management, on target: Target = .current,
        _ handler: @escaping @Sendable (ManagementAPI) -> Handler
    ) {
        let words = ByteString(text).split(separator: " ")
        (method, patterns) = (words[0].description, words.dropFirst().map { $0.split(separator: "/") })
        (self.tag, self.target, self.handler) = (tag, target, handler)
    }

    static func find(_ method: String, _ segments: [ByteString]) throws(AdminError) -> (
        route: Self, pattern: [ByteString]
    ) {
        var error = AdminError.objectNotFound
        for route in all where (route.method == peerMethod) == (method == peerMethod) {
            for pattern in route.patterns where pattern.elementsEqual(segments, by: { [$1, "*", "V"].contains($0) }) {
                if route.method == method { return (route, pattern) }
                error = AdminError(405, "bad-request", "this path does not take \(method)")
            }
        }
        throw error
    }

    private static let all: [Self] = [
        Self("GET overview") { $0.overview },
        Self("GET whoami cluster-name", on: .local) { $0.identify },
        Self("GET feature-flags", on: .local) { $0.listFeatureFlags },
        Self("GET nodes nodes/*", .monitoring, on: .local) { $0.listNodes },
        Self("GET health/checks/* health/checks/*/*", on: .local) { $0.checkHealth },
        Self("GET aliveness-test/V healthchecks/node") { _ in { $0.send(["status": "ok"] as Document) } },

        Self("GET connections connections/* vhosts/V/connections", on: .local) { $0.listClients(.connections) },
        Self("GET channels channels/* vhosts/V/channels connections/*/channels", on: .local) {
            $0.listClients(.channels)
        },
        Self("GET consumers consumers/V", on: .local) { $0.listClients(.consumers) },
        Self("DELETE connections/*", on: .local) { $0.closeConnection },

        Self("GET queues queues/detailed queues/V queues/V/*") { $0.listQueues },
        Self("PUT queues/V/*") { $0.declareQueue },
        Self("DELETE queues/V/* queues/V/*/contents") { $0.deleteOrPurgeQueue },
        Self("POST queues/V/*/get") { $0.getMessages },
        Self("GET exchanges exchanges/V exchanges/V/*") { $0.listExchanges },
        Self("PUT exchanges/V/*") { $0.declareExchange },
        Self("DELETE exchanges/V/*") { $0.deleteExchange },
        Self("POST exchanges/V/*/publish") { $0.publish },
        Self("GET bindings bindings/V queues/V/*/bindings exchanges/V/*/bindings/*") { $0.listBindings },
        Self("GET bindings/V/e/*/*/* bindings/V/e/*/*/*/*") { $0.findBindings },
        Self("DELETE bindings/V/e/*/*/*/*") { $0.findBindings },
        Self("POST bindings/V/e/*/*/*") { $0.bind },

        Self("GET vhosts") { $0.listVirtualHosts },
        Self("GET vhosts/V", .administrator) { $0.listVirtualHosts },
        Self("PUT vhosts/*", .administrator, on: .leader) { $0.setVirtualHost },
        Self("DELETE vhosts/V", .administrator, on: .leader) { $0.deleteVirtualHost },
        Self("GET policies policies/V") { $0.listPolicies },
        Self("GET policies/V/*", .policymaker) { $0.listPolicies },
        Self("PUT policies/V/*", .policymaker, on: .leader) { $0.changePolicy },
        Self("DELETE policies/V/*", .policymaker, on: .leader) { $0.changePolicy },
        Self("GET users users/*", .administrator) { $0.listUsers },
        Self("PUT users/*", .administrator, on: .leader) { $0.setUser },
        Self("DELETE users/*", .administrator, on: .leader) { $0.deleteUser },
        Self("POST users/bulk-delete", .administrator, on: .leader) { $0.deleteUsers },
        Self("GET permissions permissions/V/* users/*/permissions vhosts/V/permissions", .administrator) {
            $0.listPermissions
        },
        Self("PUT permissions/*/*", .administrator, on: .leader) { $0.setPermission },
        Self("DELETE permissions/V/*", .administrator, on: .leader) { $0.deletePermission },
        Self("GET definitions definitions/V", .administrator, on: .leader) { $0.sendDefinitions },
        Self("POST definitions definitions/V", .administrator, on: .leader) { $0.loadDefinitions },

        Self("PEER index") { $0.reportIndex },
        Self("PEER node") { $0.reportNode },
        Self("PEER clients") { $0.reportClients },
        Self("PEER rows") { $0.reportRows },
    ]
}
