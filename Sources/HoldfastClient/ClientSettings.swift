/// Addresses, security, timeouts and hooks of a `Holdfast` client.
public struct ClientSettings: Sendable {
    /// Kafka ports of some brokers, as "host:port". The client learns the other brokers from them.
    public var bootstrap: [String]
    /// AMQP ports of the nodes, as "host:port". Only queues and exchanges need them.
    public var amqp: [String]
    /// Virtual host of all queues and exchanges.
    public var virtualHost = "/"
    /// Interval of AMQP's heartbeats, in whole seconds. Both sides close a connection after two silent intervals.
    public var amqpHeartbeat = Duration.seconds(5)
    /// Whether SCRAM credentials may be used for AMQP connections to another machine without TLS. AMQP ports do not
    /// support SCRAM, so the password is then sent in cleartext.
    public var allowsClearAMQPPassword = false
    /// TLS settings; nil connects without TLS.
    public var tls: TLSSettings?
    /// User and password, or OAuth tokens; nil connects without authentication.
    public var credentials: SASLCredentials?
    /// Kafka's `client.id`: a name that logs and rate quotas refer to.
    public var clientID = "holdfast-client"
    /// Id of the cluster; nil takes that of the first broker. The client does not use brokers of another cluster.
    public var clusterID: String?
    /// Maximum time to open a connection, including the TLS handshake and the login.
    public var connectTimeout = Duration.seconds(3)
    /// Maximum wait for a response. After that the client closes the connection and retries.
    public var requestTimeout = Duration.seconds(10)
    /// Time after which a call that keeps failing throws `timedOut`. Records have `ProducerSettings.deliveryTimeout`.
    public var operationTimeout = Duration.seconds(30)
    /// Time after which a call throws `unreachable` if this client has never reached a broker with the call's protocol
    /// (Kafka or AMQP). Raise it if the application may start before its cluster. For calls of `Admin`, the limit also
    /// applies if the cluster was reachable earlier.
    public var reachTimeout = Duration.seconds(5)
    /// Pause before the first retry. It doubles with every further retry, up to `maximumBackoff`.
    public var backoff = Duration.milliseconds(20)
    /// Longest pause between two retries.
    public var maximumBackoff = Duration.milliseconds(500)
    /// Maximum size of a Kafka response or of an AMQP message's body, in bytes.
    public var maximumResponseBytes = 128 << 20
    /// Receives events for logs and metrics. It runs on the client's thread, so it must not block.
    public var observer: (@Sendable (ClientEvent) -> Void)?
    /// Reads and writes headers, for traces.
    public var interceptor: (any Interceptor)?

    /// Makes settings with the default timeouts. `Holdfast.init` checks them.
    public init(bootstrap: [String], amqp: [String] = [], tls: TLSSettings? = nil, credentials: SASLCredentials? = nil)
    {
        self.bootstrap = bootstrap
        self.amqp = amqp
        self.tls = tls
        self.credentials = credentials
    }
}

/// Settings for TLS 1.2 or later. The files are in PEM format. New connections read them again after a minute.
public struct TLSSettings: Hashable, Sendable {
    /// Path of a file with the certificates of trusted authorities. Nil trusts the authorities of the operating system.
    public var authorities: String?
    /// Path of a file with the client's certificate chain, leaf first. Nil sends no certificate.
    public var certificate: String?
    /// Path of a file with the private key of `certificate`. Nil if the key is in the same file.
    public var key: String?
    /// Whether the brokers' certificates are verified. Use false only in tests.
    public var verifiesBrokers = true

    /// Makes settings from file paths. `Holdfast.init` reads the files.
    public init(authorities: String? = nil, certificate: String? = nil, key: String? = nil) {
        self.authorities = authorities
        self.certificate = certificate
        self.key = key
    }

    /// Trusts the authorities of the operating system.
    public static let system = Self()
    /// Trusts only the authorities in `file`.
    public static func authority(file: String) -> Self { Self(authorities: file) }
}

/// User and password, or a source of OAuth tokens, for ports that require authentication (SASL).
public struct SASLCredentials: Sendable {
    /// A SASL mechanism.
    public struct Mechanism: Hashable, Sendable, CaseIterable {
        /// Name in SASL, such as "SCRAM-SHA-512".
        public let name: String

        /// Sends the password itself (RFC 4616). Use it only with TLS.
        public static let plain = Self(name: "PLAIN")
        /// Proves knowledge of the password without sending it. The broker must prove its identity (RFC 5802, 7677).
        public static let scramSHA256 = Self(name: "SCRAM-SHA-256")
        /// Like `scramSHA256`, with SHA-512.
        public static let scramSHA512 = Self(name: "SCRAM-SHA-512")
        /// Sends an OAuth token in place of the password (RFC 7628). Use it only with TLS.
        public static let oauthBearer = Self(name: "OAUTHBEARER")
        /// All mechanisms that the client supports.
        public static let allCases = [plain, scramSHA256, scramSHA512, oauthBearer]
    }

    /// Name of the user.
    public var user: String
    /// Mechanism for Kafka ports. AMQP ports always get the password itself.
    public var mechanism: Mechanism
    /// Returns the password within `ClientSettings.requestTimeout`. Each new connection calls it, so it may change.
    public var password: @Sendable () async throws -> String

    /// Makes credentials. The client calls `password` for each new connection.
    public init(user: String, mechanism: Mechanism, password: @escaping @Sendable () async throws -> String) {
        self.user = user
        self.mechanism = mechanism
        self.password = password
    }

    /// Logs in by SCRAM-SHA-512.
    public static func scram(user: String, password: @escaping @Sendable () async throws -> String) -> Self {
        Self(user: user, mechanism: .scramSHA512, password: password)
    }

    /// Logs in with OAuth tokens, which name their user. Use them only with TLS. Each new connection calls `token`, and
    /// calls it again to renew its token before that expires. So `token` should cache what the provider has issued.
    public static func oauth(token: @escaping @Sendable () async throws -> String) -> Self {
        Self(user: "oauth", mechanism: .oauthBearer, password: token)
    }

    /// Logs in by PLAIN, which sends the password itself. Use it only with TLS.
    public static func plain(user: String, password: @escaping @Sendable () async throws -> String) -> Self {
        Self(user: user, mechanism: .plain, password: password)
    }
}
