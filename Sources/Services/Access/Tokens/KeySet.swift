import HoldfastBytes
import HoldfastDigests

/// The identity provider's public keys (RFC 7517).
package struct KeySet: Sendable {
    private struct Key: Sendable {
        let id: ByteString?
        /// The only algorithm that the key is meant for; nil if the provider names none.
        let algorithm: SignatureAlgorithm?
        let value: PublicKey
    }

    /// Maximum size of a key set or a discovery document, in bytes.
    package static let maximumBytes = 256 << 10
    private static let maximumValues = 10_000
    /// A token without a key id is tried with each key.
    private static let maximumKeys = 100

    private let keys: [Key]
    /// For each key that is left out, its id and the reason.
    package let omissions: [String]

    /// Parses a key set. Keys for encryption or for other algorithms, and weak keys, are left out.
    package init(_ document: ByteSlice) throws(TokenError) {
        let json = try JSONValue(
            strictObject: UserText.withoutMark(document), maximumValues: Self.maximumValues, called: "the key set")
        let listed = json["keys"]?.elements ?? []
        guard listed.count <= Self.maximumKeys else {
            throw TokenError("the key set has more than \(Self.maximumKeys) keys")
        }
        // A provider that is still starting may serve an empty set. That must not end all connections.
        if listed.isEmpty { throw TokenError("the key set is empty") }
        var keys: [Key] = []
        var omissions: [String] = []
        for json in listed {
            do { keys.append(try Self.key(json)) } catch {
                omissions.append("key '\(json["kid"]?.name?.clipped ?? "")': \(error)")
            }
        }
        self.keys = keys
        self.omissions = omissions
    }

    package var count: Int { keys.count }

    /// Whether the set has the key with this `PublicKey.encoding`.
    package func contains(_ encoding: ByteString) -> Bool { keys.contains { $0.value.encoding == encoding } }

    /// Keys that may have signed `token`.
    func candidates(for token: JSONWebToken) -> [PublicKey] {
        keys.filter {
            (token.keyID == nil || $0.id == token.keyID) && $0.algorithm ?? token.algorithm == token.algorithm
        }
        .map(\.value)
    }

    func hasKey(withID id: ByteString) -> Bool { keys.contains { $0.id == id } }

    private static func key(_ json: JSONValue) throws(TokenError) -> Key {
        guard json["use"] == nil || json["use"]?.name == "sig",
            json["key_ops"]?.elements.contains(.string("verify")) != false
        else { throw TokenError("it is not for signatures") }
        let algorithm = json["alg"]?.name.flatMap { SignatureAlgorithm(named: $0) }
        guard algorithm != nil || json["alg"] == nil else { throw TokenError("its algorithm is not supported") }
        let value: PublicKey?
        if json["kty"]?.name == "RSA" {
            value = PublicKey(modulus: try number("n", of: json), exponent: try number("e", of: json))
        } else if json["kty"]?.name == "EC", json["crv"]?.name == "P-256" {
            value = PublicKey(x: try number("x", of: json), y: try number("y", of: json))
        } else {
            throw TokenError("it is neither an RSA key nor one on the curve P-256")
        }
        guard let value else { throw TokenError("it is too weak, or not valid") }
        return Key(id: json["kid"]?.name, algorithm: algorithm, value: value)
    }

    /// RFC 7515 forbids padding, but some providers write it.
    private static func number(_ name: String, of json: JSONValue) throws(TokenError) -> ByteSlice {
        var text = json[name]?.name
        for _ in 0..<2 where text?.hasSuffix("=") == true { text = text?.dropLast() }
        guard let number = text.flatMap(Base64URL.decode) else {
            throw TokenError("its '\(name)' is missing, or not Base64url")
        }
        return number
    }
}

extension KeySet {
    /// Finds the URL of the key set in an issuer's discovery document (OpenID Connect Discovery, sections 3 and 4.3).
    package static func location(inDiscovery document: ByteSlice, of issuer: ByteString) throws(TokenError)
        -> ByteString
    {
        let json = try JSONValue(strictObject: document, maximumValues: maximumValues, called: "the discovery document")
        guard let named = json["issuer"]?.name, let location = json["jwks_uri"]?.name else {
            throw TokenError("the discovery document lacks 'issuer' or 'jwks_uri'; set oauth-keys")
        }
        guard named == issuer else {
            throw TokenError("the discovery document names the issuer '\(named.clipped)', and not oauth-issuer")
        }
        return location
    }
}
