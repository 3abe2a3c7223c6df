/// Settings that producers, consumers and admin clients share.
public struct ClientSettings: Sendable {
    /// Kafka's `client.id`: a name that quotas can refer to.
    public var clientID = "holdfast-client"
    /// TLS settings; nil connects without TLS.
    public var tls: TLSSettings?
    /// User and password, for ports that require a login (SASL). Nil connects without a login.
    public var login: LoginSettings?
    /// Maximum time to open a connection, including the TLS handshake and the login.
    public var connectTimeoutMilliseconds = 3_000
    /// Maximum wait for the response to a request. After that the client closes the connection and retries.
    public var requestTimeoutMilliseconds = 10_000
    /// Time after which a call that keeps failing throws `HoldfastError.timedOut`.
    public var operationTimeoutMilliseconds = 30_000
    /// Time after which a call throws `HoldfastError.unreachable` if it cannot connect to any broker. It does not apply
    /// to `HoldfastConsumer.poll` and to the delivery of records.
    public var reachTimeoutMilliseconds = 5_000
    /// Called with the reason after each failed attempt that will be repeated, on the thread that uses the client.
    public var onRetry: (@Sendable (_ reason: String) -> Void)?
    /// Pause before the first retry. It doubles with every further retry, up to `maximumBackoffMilliseconds`.
    public var backoffMilliseconds = 20
    public var maximumBackoffMilliseconds = 500
    public var maximumResponseBytes = 128 << 20

    public init() {}
}
