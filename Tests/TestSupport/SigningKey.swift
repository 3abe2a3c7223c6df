import HoldfastBytes
import HoldfastCOpenSSL
import HoldfastDigests

/// A private key of an identity provider. It signs whatever a test says.
package final class SigningKey: @unchecked Sendable {
    package static let issuer = "https://issuer.example"
    package static let audience = "holdfast"
    package static let rsa = SigningKey(id: "rsa", bits: 2048)
    package static let first = SigningKey(id: "first")
    package static let second = SigningKey(id: "second")

    package let id: String
    private let bits: Int?
    private let key: OpaquePointer?

    /// Makes an RSA key of this many `bits`, or else a P-256 key.
    package init(id: String, bits: Int? = nil) {
        (self.id, self.bits) = (id, bits)
        let context = EVP_PKEY_CTX_new_from_name(nil, bits == nil ? "EC" : "RSA", nil)
        defer { EVP_PKEY_CTX_free(context) }
        EVP_PKEY_keygen_init(context)
        if let bits {
            EVP_PKEY_CTX_set_rsa_keygen_bits(context, Int32(bits))
        } else {
            EVP_PKEY_CTX_set_group_name(context, "P-256")
        }
        var made: OpaquePointer?
        guard EVP_PKEY_keygen(context, &made) == 1 else { fatalError("OpenSSL cannot make a key") }
        key = made
    }

    deinit { EVP_PKEY_free(key) }

    /// The public key as X.509's SubjectPublicKeyInfo.
    package var publicEncoding: ByteSlice {
        var bytes = [UInt8](repeating: 0, count: Int(i2d_PUBKEY(key, nil)))
        bytes.withUnsafeMutableBufferPointer { buffer in
            var next = buffer.baseAddress
            i2d_PUBKEY(key, &next)
        }
        return ByteSlice(bytes)
    }

    /// The public key as a JWK. `more` are further members, each with a comma before it.
    package func jwk(_ more: String = "") -> String {
        let bytes = publicEncoding.array
        let text = { (part: ArraySlice<UInt8>) in Base64URL.encode(ByteSlice(part)) }
        guard let bits else {
            let point = #""x":"\#(text(bytes.suffix(64).prefix(32)))","y":"\#(text(bytes.suffix(32)))""#
            return #"{"kty":"EC","kid":"\#(id)","crv":"P-256",\#(point)\#(more)}"#
        }
        // The encoding ends with the modulus, and five bytes for the exponent.
        return #"{"kty":"RSA","kid":"\#(id)","n":"\#(text(bytes.dropLast(5).suffix(bits / 8)))","e":"AQAB"\#(more)}"#
    }

    package static func set(_ keys: SigningKey...) -> ByteSlice { set(ofTexts: keys.map { $0.jwk() }) }

    package static func set(ofTexts keys: [String]) -> ByteSlice {
        ByteSlice(utf8: #"{"keys":[\#(keys.joined(separator: ","))]}"#)
    }

    /// A valid token. `expiry` is in milliseconds since 1970, and is rounded up to a second.
    package func token(_ user: String = "ann", groups: [String] = [], expiry: Int64) -> ByteString {
        let list = groups.map { #""\#($0)""# }.joined(separator: ",")
        let seconds = (expiry + 999).converted(from: .milliseconds, to: .seconds)
        let parties = #""iss":"\#(Self.issuer)","aud":"\#(Self.audience)""#
        return sign(#"{\#(parties),"sub":"\#(user)","groups":[\#(list)],"exp":\#(seconds)}"#)
    }

    package func sign(_ claims: String, header: String? = nil, by chosen: SignatureAlgorithm? = nil) -> ByteString {
        let algorithm = chosen ?? (bits == nil ? .es256 : .rs256)
        let signed = Self.signedPart(header ?? #"{"alg":"\#(algorithm.rawValue)","kid":"\#(id)"}"#, claims)
        return "\(signed).\(Base64URL.encode(signature(of: signed.bytes, algorithm)))"
    }

    package static func signedPart(_ header: String, _ claims: String) -> ByteString {
        [header, claims].map { Base64URL.encode(ByteSlice(utf8: $0)) }.joined(separator: ".")
    }

    private func signature(of message: [UInt8], _ algorithm: SignatureAlgorithm) -> ByteSlice {
        let context = EVP_MD_CTX_new()
        defer { EVP_MD_CTX_free(context) }
        var options: OpaquePointer?
        EVP_DigestSignInit(context, &options, EVP_sha256(), nil, key)
        if algorithm == .ps256 {
            EVP_PKEY_CTX_set_rsa_padding(options, RSA_PKCS1_PSS_PADDING)
            EVP_PKEY_CTX_set_rsa_pss_saltlen(options, 32)
        }
        var (bytes, count) = ([UInt8](repeating: 0, count: 1024), 1024)
        guard EVP_DigestSign(context, &bytes, &count, message, message.count) == 1 else { fatalError("cannot sign") }
        guard bits == nil else { return ByteSlice(bytes.prefix(count)) }
        // OpenSSL writes a sequence of two integers, each with a tag and a length.
        let end = 4 + Int(bytes[3])
        let numbers = [bytes[4..<end], bytes[(end + 2)..<count]]
        return ByteSlice(numbers.flatMap { ([UInt8](repeating: 0, count: 32) + $0).suffix(32) })
    }
}
