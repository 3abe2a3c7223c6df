import HoldfastBytes

/// Listener of a node: a port for the clients of one protocol, with or without TLS and login.
package struct ClientListener: Hashable, Sendable {
    /// Name of the listener, as in `Advertisement.listeners`. It is the same on all nodes.
    package let name: String
    package let usesTLS: Bool
    package let needsLogin: Bool

    package init(name: String, usesTLS: Bool = false, needsLogin: Bool = false) {
        self.name = name
        self.usesTLS = usesTLS
        self.needsLogin = needsLogin
    }

    /// Whether the listener uses neither TLS nor login. Such a listener should be firewalled and used only by
    /// administrators.
    package var isPlain: Bool { !usesTLS && !needsLogin }
}

/// User, host and listener of a client. Access rules and quotas depend on them.
package struct ClientIdentity: Equatable, Sendable {
    /// Name of the client in the form that access rules use: "User:NAME".
    package internal(set) var principal: String
    package let host: String
    /// Listener that the client uses. The client is told the addresses of other nodes' listeners with the same name.
    package let listener: ClientListener

    private static let userPrefix = "User:"
    static let anonymous = principal(of: "ANONYMOUS")

    package static func principal(of user: String) -> String { userPrefix + user }

    package var isAnonymous: Bool { principal == Self.anonymous }

    package var isOnLoopback: Bool { Self.isLoopback(host) }

    static func isLoopback(_ host: String) -> Bool { host.utf8.starts(with: "127.".utf8) || host == "::1" }

    /// Whether the client is anonymous on a port with TLS or login. Such a client is never a super user.
    var isAnonymousOnSecuredPort: Bool { isAnonymous && !listener.isPlain }

    /// Name without the prefix "User:". Quotas are set for this name.
    package var user: String { String(principal.dropFirst(Self.userPrefix.count)) }
}
