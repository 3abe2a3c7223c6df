import HoldfastBytes
import HoldfastPorts

/// An access key. Its text shows nothing of it, so that no log or error can.
struct Credentials: CustomStringConvertible {
    let keyID: String
    let secret: String
    /// Session token of a temporary key.
    let token: String?
    /// End of a temporary key, in milliseconds since 1970; nil if it is not known.
    let expiresMs: Int64?

    /// Nil if a part is missing, or would not fit into a header.
    init?(keyID: String?, secret: String?, token: String?, expiresMs: Int64? = nil) {
        guard let keyID, let secret, [keyID, secret, token ?? "-"].allSatisfy({ $0.isHeaderValue }) else { return nil }
        self.keyID = keyID
        self.secret = secret
        self.token = token
        self.expiresMs = expiresMs
    }

    var description: String { "credentials" }
}

extension String {
    /// Whether the text is not empty, and has only printable ASCII characters.
    var isHeaderValue: Bool { !isEmpty && utf8.allSatisfy { 0x20..<0x7f ~= $0 } }
}
