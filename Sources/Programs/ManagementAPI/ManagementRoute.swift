import HoldfastAMQPGateway
import HoldfastAdminAPI
import HoldfastAdminCore
import HoldfastBytes
import HoldfastConfiguration

/// One operation of the management API.
struct ManagementRoute: Sendable {
    typealias Handler = (ManagementCall) throws(AdminError) -> Void

    enum Target {
        /// The node that received the request, even without a leader.
        case local
        /// The node that received the request, after it has applied all that was committed before.
        case current
        /// The leader, after the receiving node has checked the permissions.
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
        method = words[0].description
        patterns = words.dropFirst().map { $0.split(separator: "/") }
        self.tag = tag
        self.target = target
        self.handler = handler
    }

    static func find(_ method: String, _ segments: [ByteString]) throws(AdminError) -> (
        route: Self, pattern: [ByteString]
    ) {
        var error = AdminError.objectNotFound
        for route in all where (route.method == peerMethod) == (method == peerMethod) {
            for pattern in route.patterns where pattern.elementsEqual(segments, by: { [$1, "*", "V"].contains($0) }) {
                if route.method == method { return (route, pattern) }
                error = AdminError(405, "bad-request", "this path does not support \(method)")
            }
        }
        throw error
    }

    /// Value of the header `Allow`.
    static func methods(for segments: [ByteString]) -> String {
        let found = all.filter { route in
            route.patterns.contains { $0.elementsEqual(segments) { [$1, "*", "V"].contains($0) } }
        }.map(\.method)
        return ["HEAD", "GET", "PUT", "POST", "DELETE"].filter { found.contains($0 == "HEAD" ? "GET" : $0) }
            .joined(separator: ", ")
    }

    private static let all = served + missing

    /// Routes of the features that Holdfast lacks. A read finds nothing, and a write is refused.
    private static let missing: [Self] = [
        Self("GET extensions operator-policies operator-policies/V vhost-limits vhost-limits/V") { $0.listNothing },
        Self("GET connections/*/sessions stream/connections stream/connections/V") { $0.listNothing },
        Self("GET stream/consumers stream/consumers/V stream/publishers stream/publishers/V") { $0.listNothing },
        Self("GET stream/publishers/V/*") { $0.listNothing },
        Self("GET stream/connections/V/* stream/V/*/tracking") { $0.findNothing },
        Self("GET stream/connections/V/*/consumers stream/connections/V/*/publishers") { $0.findNothing },
        Self("DELETE stream/connections/V/*") { $0.findNothing },
        Self("PUT stream/super-streams/V/*") { $0.refuse("super streams") },

        Self("GET parameters parameters/* parameters/*/V", .policymaker) { $0.listNothing },
        Self("GET parameters/*/V/* operator-policies/V/*", .policymaker) { $0.findNothing },
        Self("DELETE parameters/*/V/* global-parameters/*", .policymaker) { $0.findNothing },
        Self("PUT parameters/*/V/*", .policymaker) { $0.refuse("parameters, such as federation") },
        Self("PUT global-parameters/*", .policymaker) { $0.refuse("global parameters") },
        Self("PUT cluster-name", .administrator) { $0.refuse("a changeable cluster name") },
        Self("PUT operator-policies/V/*", .administrator) { $0.refuse("operator policies") },
        Self("DELETE operator-policies/V/*", .administrator) { $0.findNothing },

        Self("GET shovels shovels/V federation-links federation-links/V", .monitoring) { $0.listNothing },
        Self("GET federation-links/state/down federation-links/V/state/down", .monitoring) { $0.listNothing },
        Self("GET shovels/vhost/V/*", .monitoring) { $0.findNothing },
        Self("DELETE shovels/vhost/V/* shovels/vhost/V/*/restart", .policymaker) { $0.findNothing },
        Self("DELETE federation-links/vhost/V/*/*/restart", .policymaker) { $0.findNothing },
        Self("GET auth/attempts/* auth/attempts/*/source", .monitoring) { $0.listNothing },
        Self("DELETE auth/attempts/* auth/attempts/*/source", .monitoring) { $0.changeNothing },

        Self("GET topic-permissions vhosts/V/topic-permissions user-limits", .administrator) { $0.listNothing },
        Self("GET config/effective deprecated-features/used", .administrator) { $0.listNothing },
        Self("GET users/*/topic-permissions user-limits/*", .administrator) { $0.listNothingOfUser },
        Self("GET topic-permissions/V/* topic-permissions/V/*/*", .administrator) { $0.findNothing },
        Self("DELETE topic-permissions/V/* topic-permissions/V/*/*", .administrator) { $0.findNothing },
        Self("PUT topic-permissions/V/* topic-permissions/V/*/*", .administrator) { $0.refuse("topic permissions") },
        Self("PUT vhost-limits/V/* user-limits/*/*", .administrator) { $0.refuse("limits of users and virtual hosts") },
        Self("DELETE vhost-limits/V/* user-limits/*/*", .administrator) { $0.changeNothing },
        Self("POST vhosts/V/deletion/protection", .administrator) { $0.refuse("protection from deletion") },
        Self("DELETE vhosts/V/deletion/protection", .administrator) { $0.changeNothing },
        Self("POST vhosts/V/start/*", .administrator) { $0.changeNothing },
        Self("DELETE reset reset/*", .administrator) { $0.refuse("a reset of statistics") },
        Self("POST login") { $0.refuse("a web UI on this port") },

        Self("POST queues/V/*/actions") { $0.refuse("actions on queues") },
        Self("POST rebalance/queues", .administrator) { $0.refuse("per-queue leaders") },
        Self("POST queues/quorum/V/*/replicas/add queues/quorum/replicas/on/*/grow", .administrator) {
            $0.refuse("per-queue replicas")
        },
        Self("DELETE queues/quorum/V/*/replicas/delete queues/quorum/replicas/on/*/shrink", .administrator) {
            $0.refuse("per-queue replicas")
        },
    ]

    private static let served: [Self] = [
        Self("GET overview") { $0.overview },
        Self("GET whoami cluster-name", on: .local) { $0.identify },
        Self("GET feature-flags", on: .local) { $0.listFeatureFlags },
        Self("PUT feature-flags/*/enable", .administrator, on: .local) { $0.enableFeatureFlag },
        Self("GET deprecated-features", .administrator, on: .local) { $0.listDeprecatedFeatures },
        Self("GET global-parameters global-parameters/*", .policymaker, on: .local) { $0.listGlobalParameters },
        Self("GET version", on: .local) { api in { $0.send(api.amqp?.settings.productVersion ?? "") } },
        Self("GET auth", on: .local) { _ in { $0.send(["oauth_enabled": false] as Document) } },
        Self("GET auth/hash_password/*", .administrator, on: .local) { $0.hashPassword },
        Self("GET nodes/*/memory nodes/*/memory/* nodes/*/memory/ets/*", .monitoring, on: .local) { $0.showMemory },
        Self("GET nodes/*/memory/ets/*/relative", .monitoring, on: .local) { $0.showMemory },
        Self("GET health/checks/certificate-expiration/*/*", on: .local) { $0.checkCertificates },
        Self("GET health/checks/port-listener/* health/checks/protocol-listener/*", on: .local) { $0.checkListeners },
        Self("GET health/checks/below-node-connection-limit", on: .local) { $0.checkConnectionLimit },
        Self("GET health/checks/*/all-vhosts health/checks/*/all-vhosts/pattern/*", on: .local) { $0.checkLeader },
        Self("GET health/checks/*/vhost/V health/checks/*/vhost/V/pattern/*", on: .local) { $0.checkLeader },
        Self("GET nodes nodes/*", .monitoring, on: .local) { $0.listNodes },
        Self("GET health/checks/* health/checks/*/* health/checks/*/*/with-data", on: .local) { $0.checkHealth },
        Self("GET aliveness-test/V healthchecks/node healthchecks/node/*") { _ in
            { $0.send(["status": "ok"] as Document) }
        },

        Self("GET connections/username/*", on: .local) { $0.listConnectionsOfUser },
        Self("DELETE connections/username/*", on: .local) { $0.closeConnections },
        Self("GET connections connections/* vhosts/V/connections", on: .local) { $0.listClients(.connections) },
        Self("GET channels channels/* vhosts/V/channels connections/*/channels", on: .local) {
            $0.listClients(.channels)
        },
        Self("GET consumers consumers/V", on: .local) { $0.listClients(.consumers) },
        Self("DELETE connections/*", on: .local) { $0.closeConnections },

        Self("GET queues queues/detailed queues/V queues/V/*") { $0.listQueues },
        Self("GET queues/quorum/V/*/status") { $0.showReplicas },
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
        Self("PUT parameters/shovel/V/*", .policymaker, on: .leader) { $0.moveMessages },
        Self("GET users users/without-permissions users/*", .administrator) { $0.listUsers },
        Self("PUT users/*", .administrator, on: .leader) { $0.setUser },
        Self("DELETE users/*", .administrator, on: .leader) { $0.deleteUser },
        Self("POST users/bulk-delete", .administrator, on: .leader) { $0.deleteUsers },
        Self("GET permissions permissions/V/* users/*/permissions vhosts/V/permissions", .administrator) {
            $0.listPermissions
        },
        Self("PUT permissions/*/*", .administrator, on: .leader) { $0.setPermission },
        Self("DELETE permissions/V/*", .administrator, on: .leader) { $0.deletePermission },
        Self("GET definitions definitions/V all-configuration", .administrator, on: .leader) { $0.sendDefinitions },
        Self("POST definitions definitions/V all-configuration", .administrator, on: .leader) { $0.loadDefinitions },

        Self("PEER index") { $0.reportIndex },
        Self("PEER node") { $0.reportNode },
        Self("PEER clients") { $0.reportClients },
        Self("PEER rows") { $0.reportRows },
    ]
}
