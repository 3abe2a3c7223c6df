import HoldfastBytes
import HoldfastDigests

/// Reason why a token or a key set is not accepted. It is for the node's log, and never contains a token.
package struct TokenError: Error, Equatable, Sendable, CustomStringConvertible {
    package let description: String
    package init(_ description: String) { self.description = description }
}

/// A signed JWT in its compact form (RFC 7519, RFC 7515). Parsing proves nothing: see `TokenVerifier`.
///
/// Only `alg`, `kid`, `typ` and `crit` of the header count. So no token can name a URL or bring a key of its own.
package struct JSONWebToken: Sendable {
    /// Maximum size of a token, in bytes. One of Microsoft Entra ID with 200 groups has about 13 KB.
    package static let maximumBytes = 16 << 10
    private static let maximumValues = 2_000

    package let algorithm: SignatureAlgorithm
    package let keyID: ByteString?
    /// The payload. It is an object, and no object in it has a name twice.
    package let claims: JSONValue
    /// Header and payload as they were signed.
    let signedPart: ByteSlice
    let signature: ByteSlice

    /// Whether a secret has the form of a JWT, and is thus neither a password nor a token of the admin port.
    package static func resembles(_ secret: ByteString) -> Bool {
        // Each of these beginnings encodes "{" with a quote or white space after it.
        guard secret.hasPrefix("ey") || secret.hasPrefix("ew") else { return false }
        let parts = secret.split(separator: ".", maxSplits: 3, omittingEmptySubsequences: false)
        return parts.count == 3 && parts[0].count >= 16 && parts[1].count >= 16
    }

    package init(_ text: ByteString) throws(TokenError) {
        guard text.count <= Self.maximumBytes else { throw TokenError("it is larger than \(Self.maximumBytes) bytes") }
        let parts = text.split(separator: ".", maxSplits: 3, omittingEmptySubsequences: false)
        guard parts.count == 3, let signature = Base64URL.decode(parts[2]) else {
            throw TokenError("it is not a signed JWT")
        }
        let header = try Self.object(parts[0], called: "header")
        guard let algorithm = header["alg"]?.name.flatMap({ SignatureAlgorithm(named: $0) }) else {
            throw TokenError("its algorithm is not RS256, PS256 or ES256")
        }
        guard header["crit"] == nil else { throw TokenError("its header requires an extension ('crit')") }
        // A provider signs its logout tokens and security events with the same key (RFC 8725, section 3.11).
        if let type = header["typ"]?.name?.lowercased(), type.hasSuffix("+jwt"),
            type != "at+jwt", type != "application/at+jwt"
        {
            throw TokenError("its type ('typ') is not that of an access token")
        }
        keyID = header["kid"]?.name
        guard keyID != nil || header["kid"] == nil else { throw TokenError("its key id is not a string") }
        claims = try Self.object(parts[1], called: "payload")
        signedPart = ByteSlice(text.dropLast(parts[2].count + 1))
        self.algorithm = algorithm
        self.signature = signature
    }

    private static func object(_ text: ByteString, called name: String) throws(TokenError) -> JSONValue {
        guard let bytes = Base64URL.decode(text) else { throw TokenError("its \(name) is not Base64url") }
        return try JSONValue(strictObject: bytes, maximumValues: maximumValues, called: "its \(name)")
    }
}

extension JSONValue {
    /// Parses an object. A name that occurs twice is an error, because two parsers may choose different values.
    init(strictObject bytes: ByteSlice, maximumValues: Int, called name: String) throws(TokenError) {
        guard let text = ByteString(bytes).validText else { throw TokenError("\(name) is not UTF-8") }
        do { try self.init(parsing: text, maximumValues: maximumValues) } catch {
            throw TokenError("\(name) is \(error)")
        }
        guard case .object = self else { throw TokenError("\(name) is not a JSON object") }
        if hasDuplicateNames { throw TokenError("\(name) has a member twice") }
    }

    private var hasDuplicateNames: Bool {
        guard case .object(let members) = self else { return elements.contains(where: \.hasDuplicateNames) }
        return Set(members.map(\.0)).count < members.count || members.contains { $0.1.hasDuplicateNames }
    }
}
