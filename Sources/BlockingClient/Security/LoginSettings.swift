/// User and password for ports that require a login (SASL).
public struct LoginSettings: Hashable, Sendable {
    public enum Mechanism: String, CaseIterable, Sendable {
        /// Sends the password itself (RFC 4616). Use it only with TLS.
        case plain = "PLAIN"
        /// Proves knowledge of the password without sending it. The broker must prove its identity (RFC 5802, 7677).
        case scramSHA256 = "SCRAM-SHA-256"
        case scramSHA512 = "SCRAM-SHA-512"
    }

    public var user: String
    public var password: String
    public var mechanism: Mechanism

    public init(user: String, password: String, mechanism: Mechanism = .scramSHA512) {
        self.user = user
        self.password = password
        self.mechanism = mechanism
    }
}
