import HoldfastAccess
import HoldfastBytes
import HoldfastCOpenSSL
import HoldfastDigests
import HoldfastGatewayCore
import HoldfastSimulator

/// Issues OAuth tokens that expire within seconds, signed with RS256.
///
/// The key must be the same in each run, and need not be secret. So its modulus is the prime 2^2203 - 1, from which the
/// private exponent follows.
final class SimulatedIssuer {
    private static let modulus: [UInt8] = [0x07] + repeatElement(0xff, count: 275)
    private static let publicExponent: [UInt8] = [1, 0, 1]
    /// Encoding of "SHA-256" that precedes the hash in a signature (RFC 8017, section 9.2).
    private static let hashPrefix: [UInt8] = [
        0x30, 0x31, 0x30, 0x0d, 6, 9, 0x60, 0x86, 0x48, 1, 0x65, 3, 4, 2, 1, 5, 0, 4, 0x20,
    ]
    private static let name: ByteString = "simulator"
    private static let lifetimeSeconds: Int64 = 4

    private var latest: (expiry: Int64, token: String)?

    /// Lets the clients of a node log in with this issuer's tokens.
    static func register(with hub: GatewayHub) {
        let key = #"{"kty":"RSA","n":"\#(encode(modulus))","e":"\#(encode(publicExponent))"}"#
        SimulatedProvider(
            ByteSlice(utf8: #"{"keys":[\#(key)]}"#), for: hub, TokenVerifier(issuer: name, audience: name))
    }

    /// Token at the time `now`, in milliseconds since 1970. There is a new one each second.
    func token(at now: Int64) -> String {
        let expiry = now.converted(from: .milliseconds, to: .seconds) + Self.lifetimeSeconds
        if let latest, latest.expiry == expiry { return latest.token }
        let claims = #"{"iss":"\#(Self.name)","aud":"\#(Self.name)","sub":"application","exp":\#(expiry)}"#
        let signed = [#"{"alg":"RS256","typ":"JWT"}"#, claims].map { Self.encode(Array($0.utf8)) }
            .joined(separator: ".")
        let hash = Self.hashPrefix + Digest.sha256.hash(ByteSlice(utf8: signed)).array
        let padded = [0, 1] + [UInt8](repeating: 0xff, count: Self.modulus.count - hash.count - 3) + [0] + hash
        let token = "\(signed).\(Self.encode(Self.sign(padded)))"
        latest = (expiry, token)
        return token
    }

    private static func encode(_ bytes: [UInt8]) -> String { Base64URL.encode(ByteSlice(bytes)).description }

    /// Raises `message` to the private exponent. That is the inverse of the public one, modulo the prime less one.
    private static func sign(_ message: [UInt8]) -> [UInt8] {
        let context = BN_CTX_new()
        let number = { (bytes: [UInt8]) in BN_bin2bn(bytes, Int32(bytes.count), nil) }
        let base = number(message)
        let exponent = number(publicExponent)
        let prime = number(modulus)
        let order = number(modulus)
        let inverse = BN_new()
        let power = BN_new()
        defer {
            for made in [base, exponent, prime, order, inverse, power] { BN_free(made) }
            BN_CTX_free(context)
        }
        var signature = [UInt8](repeating: 0, count: modulus.count)
        guard BN_sub_word(order, 1) == 1, BN_mod_inverse(inverse, exponent, order, context) != nil,
            BN_mod_exp(power, base, inverse, prime, context) == 1,
            BN_bn2binpad(power, &signature, Int32(modulus.count)) > 0
        else { fatalError("OpenSSL cannot sign a token") }
        return signature
    }
}
