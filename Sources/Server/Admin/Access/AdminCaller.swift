import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastSystemIO

/// Sender of a request to the admin API.
struct AdminCaller {
    static let listener = ClientListener(name: "admin", needsLogin: true)
    /// Start of a path on the `AdminChannel` that names its caller. A JSON object follows.
    private static let forwardingPrefix = "caller:"

    /// Name in the audit trail. Without a user, it is in parentheses.
    private(set) var name = "(token)"
    private(set) var host = "unknown"
    /// Rights of the user; nil for other callers, which `AdminGuard` has checked.
    private(set) var rights: Rights?
    /// Response of `/access` for a caller that is no user.
    private(set) var access: Document = [:]
    /// Makes a session token with the given end; nil unless the request has the password.
    var makeSession: ((Int64) -> String)?

    /// Another node, which has not named its caller.
    init() {}

    init(scope: AdminToken.Scope?, host: String, access: Document) {
        (name, self.host, self.access) = ("(\(scope?.rawValue ?? "no") token)", host, access)
    }

    init(user: String, host: String, _ hub: GatewayHub) {
        (name, self.host, rights) = (user, host, hub.users.rights(of: user, at: host, listener: Self.listener))
    }

    /// Whether access rules limit what the caller sees.
    var isLimited: Bool { rights?.areUnlimited == false }
    /// User whose rights and quota apply to the dead letters of a queue that the caller declares.
    var owner: ByteString { rights == nil ? "" : ByteString(name) }

    func sees(_ type: AclResourceType, _ name: @autoclosure () -> String) -> Bool {
        rights?.allow(.describe, type, name()) != false
    }

    func sees(_ name: QueueName) -> Bool { rights?.allow(.inspect, on: name) != false }
    func sees(virtualHost: ByteString) -> Bool { rights?.allowOpening(virtualHost) != false }

    func event(_ kind: AuditEvent.Kind, _ action: String, _ resource: String, _ details: String) -> AuditEvent {
        // A user must not pass for a token.
        let user = rights != nil && name.hasPrefix("(") ? "User:" + name : name
        return AuditEvent(
            kind, user: user, host: host, listener: Self.listener.name, action: action, resource: resource,
            details: details)
    }

    // MARK: Forwarding

    func forwarding(_ path: String) -> String {
        let document: Document = ["path": path, "name": name, "host": host, "isToken": rights == nil]
        return Self.forwardingPrefix + document.jsonValue.encoded
    }

    /// Splits a path from the `AdminChannel`.
    static func split(_ path: String, _ hub: GatewayHub) throws(AdminError) -> (caller: AdminCaller, path: String) {
        guard path.hasPrefix(forwardingPrefix) else { return (AdminCaller(), path) }
        var fields = try Parameters(path: path, body: ByteSlice(utf8: path).dropFirst(forwardingPrefix.utf8.count))
        var caller = AdminCaller(user: try fields.required("name"), host: try fields.required("host"), hub)
        if try fields.flag("isToken") {
            caller.rights = nil
        } else if !hub.broker.users.contains(caller.name) {
            throw .wrongLogin
        }
        return (caller, try fields.required("path"))
    }
}

extension AdminError {
    static let wrongLogin = AdminError(401, "wrong-login", "the name or password is wrong, or the session has ended")
}
