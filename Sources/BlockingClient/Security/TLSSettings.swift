/// Settings for connections with TLS 1.2 or later. All files are in PEM format.
public struct TLSSettings: Hashable, Sendable {
    /// Path of a file with the certificates of trusted authorities. Nil trusts the authorities of the operating system.
    public var authorities: String?
    /// Path of a file with the client's certificate chain, leaf first. Nil sends no certificate.
    public var certificate: String?
    /// Path of a file with the private key of `certificate`. Nil if the key is in the same file.
    public var key: String?
    /// Whether the brokers' certificates are verified. Use false only in tests.
    public var verifiesBrokers = true

    public init() {}
}
