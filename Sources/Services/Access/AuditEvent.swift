import HoldfastBroker
import HoldfastBytes

/// One entry of the audit trail. It never contains a password, a key or the content of a message.
package struct AuditEvent {
    package enum Kind: String, CaseIterable {
        case authenticationFailed = "authentication failed"
        case permissionDenied = "permission denied"
        /// A change that the user may make. It is logged before it is made, so it can still fail.
        case change = "change requested"
    }

    package let kind: Kind
    package let user: ByteString
    package let host: ByteString
    /// Name of the listener that the client uses.
    package let listener: String
    /// The change or the missing permission. It comes from a fixed set of texts, because each has its own rate limit.
    package let action: String
    package let resource: String
    package let details: String

    package init(
        _ kind: Kind, user: ByteString, host: ByteString, listener: String, action: String, resource: String,
        details: String
    ) {
        self.kind = kind
        self.user = user
        self.host = host
        self.listener = listener
        self.action = action
        self.resource = resource
        self.details = details
    }
}

extension Permissions {
    /// Logs a change that the client has permission to make.
    package func auditChange(_ action: String, _ resource: String, _ details: String = "") {
        audit(.change, action, resource, details)
    }

    /// Begins a request that may have many items. Only its first refusal is logged.
    package func beginRequest() { hasLoggedRefusal = false }

    /// Counts a refusal, and logs it unless the request has logged one already.
    package func auditRefusal(_ permission: @autoclosure () -> String, _ resource: @autoclosure () -> String) {
        authorizer.refusalCount += 1
        link?.onRefusal()
        if hasLoggedRefusal == true { return }
        if hasLoggedRefusal == false { hasLoggedRefusal = true }
        audit(.permissionDenied, permission(), resource(), "")
    }

    private func audit(_ kind: AuditEvent.Kind, _ action: String, _ resource: String, _ details: String) {
        authorizer.onAudit?(
            AuditEvent(
                kind, user: client.user, host: client.host, listener: client.listener.name, action: action,
                resource: resource, details: details))
    }

    /// Text of a refusal for the client. It spells the permission as `holdfast acl add` does, such as "alter-configs".
    package func lack(of permission: String, on resource: String) -> String {
        let spelled = permission.map { $0.isUppercase ? "-" + $0.lowercased() : String($0) }.joined()
        return "\(client.principal.text.clipped) lacks the permission '\(spelled)' on \(resource)"
    }
}

extension AclResourceType {
    /// Name of a resource in refusals and in the audit trail.
    package func label(_ name: ByteString) -> String { self == .cluster ? "the cluster" : "\(self) '\(name.clipped)'" }
}

extension QueueName {
    /// Name of a queue or an exchange in refusals and in the audit trail.
    package func label(isExchange: Bool = false) -> String {
        "\(isExchange ? "exchange" : "queue") '\(name.escaped)' in vhost '\(host.escaped)'"
    }
}

extension ByteString {
    /// The beginning of a name, for a message.
    package var clipped: String { count <= 255 ? description : "\(clipped(to: 255))..." }
}
