public enum HoldfastError: Error, Equatable, Sendable, CustomStringConvertible {
    /// A broker refused the request, and a retry would not help. `code` and `name` identify the Kafka error.
    case refused(code: Int16, name: String, detail: String)
    /// The operation did not succeed in time. `reason` is the last error.
    case timedOut(operation: String, reason: String)
    /// No broker was reached within `ClientSettings.reachTimeoutMilliseconds`. The text lists addresses and errors.
    case unreachable(String)
    /// The broker did not prove its identity, by its certificate or in a SCRAM login.
    case untrusted(String)
    /// The TLS handshake failed, or only one side uses TLS.
    case tlsMismatch(String)
    /// A broker sent data that is damaged or not in Kafka's format.
    case malformed(String)
    /// The client or the broker lacks something, such as a protocol version or a compression codec.
    case unsupported(String)
    /// An argument or a setting is wrong, or a file that the settings name cannot be used.
    case invalidArgument(String)

    public var description: String {
        switch self {
        case .refused(_, let name, let detail): detail.isEmpty ? "refused: \(name)" : "\(detail) (\(name))"
        case .timedOut(let operation, let reason): "\(operation) timed out: \(reason)"
        case .malformed(let reason): "malformed answer: \(reason)"
        case .unreachable(let reason): "no broker can be reached: \(reason)"
        case .untrusted(let reason), .tlsMismatch(let reason), .unsupported(let reason), .invalidArgument(let reason):
            reason
        }
    }
}
