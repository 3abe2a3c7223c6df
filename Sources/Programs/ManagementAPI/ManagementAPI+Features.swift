import HoldfastAdminCore
import HoldfastBroker
import HoldfastBytes
import HoldfastDigests
import HoldfastGatewayCore
import HoldfastMonitoring
import HoldfastNode
import HoldfastPorts
import HoldfastSystemIO

/// The features that Holdfast has, and the routes of those that it lacks.
extension ManagementAPI {
    /// Feature flags of RabbitMQ whose features exist here.
    private static let featureFlags: [ByteString] = [
        "classic_queue_type_delivery_support", "detailed_queues_endpoint", "implicit_default_bindings", "quorum_queue",
        "stream_queue", "virtual_host_metadata",
    ]

    func listFeatureFlags(_ call: ManagementCall) {
        let common: Document = [
            "desc": "", "doc_url": "", "state": "enabled", "stability": "required", "require_level": "hard",
            "experiment_level": "supported", "callbacks": [String](), "provided_by": "holdfast",
        ]
        call.send(Self.featureFlags.map { ["name": $0] + common })
    }

    func enableFeatureFlag(_ call: ManagementCall) throws(AdminError) {
        guard Self.featureFlags.contains(call.names[0]) else { throw .missing("this feature flag") }
        call.finish()
    }

    func listDeprecatedFeatures(_ call: ManagementCall) {
        let features = [("transient_nonexcl_queues", true), ("global_qos", true), ("classic_queue_mirroring", false)]
        call.send(
            features.map { name, isPermitted -> Document in
                [
                    "name": name, "desc": "", "doc_url": "", "state": isPermitted ? "permitted" : "denied",
                    "deprecation_phase": isPermitted ? "permitted_by_default" : "removed", "provided_by": "holdfast",
                ]
            })
    }

    func listGlobalParameters(_ call: ManagementCall) throws(AdminError) {
        let row: Document = ["name": "cluster_name", "value": "\(node.identity.cluster)"]
        guard call.names.first ?? "cluster_name" == "cluster_name" else { throw .objectNotFound }
        try list(call, isSingle: !call.names.isEmpty, Items([Item(name: "cluster_name") { row }]))
    }

    func hashPassword(_ call: ManagementCall) {
        let salt = (0..<PasswordHash.saltBytes).map { _ in UInt8(truncatingIfNeeded: node.entropy.next()) }
        let hash = Digest.sha256.hash(ByteSlice(salt + call.segments[2].bytes))
        call.send(["ok": Base64.encode(ByteSlice(salt + hash.array))] as Document)
    }

    // MARK: Missing features

    func listNothing(_ call: ManagementCall) throws(AdminError) { try list(call, Items([])) }

    func listNothingOfUser(_ call: ManagementCall) throws(AdminError) {
        guard broker.users.contains(call.names[0]) else { throw .objectNotFound }
        try listNothing(call)
    }

    func findNothing(_ call: ManagementCall) throws(AdminError) { throw .objectNotFound }

    /// Reports success when there is nothing to do, such as deleting a user limit, which Holdfast does not have.
    func changeNothing(_ call: ManagementCall) { call.finish() }

    func refuse(_ feature: String) -> ManagementRoute.Handler { { $0.fail(.missing(feature)) } }
}
