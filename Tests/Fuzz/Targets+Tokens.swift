import HoldfastAccess
import HoldfastBytes
import HoldfastTestSupport

@testable import HoldfastGatewayCore

extension FuzzTarget {
    private static let verifier = TokenVerifier(issuer: "i", audience: "a")
    private static let providerKeys = accepted { try KeySet(SigningKey.set(.rsa, .first)) }

    /// Input: header and claims as JSON, each with its length in front, and the signature. The whole input is also
    /// tried as a token, and as a SASL message.
    static let oauthToken = FuzzTarget(
        "oauth-token", "OAuth tokens and their SASL message; nobody gets in without the provider's key",
        seeds: {
            let claims = #"{"iss":"i","aud":["a"],"sub":"s","exp":9,"nbf":0.5,"groups":["g"],"_claim_names":{}}"#
            let parts = [(#"{"alg":"ES256","kid":"first"}"#, 64), (#"{"alg":"PS256"}"#, 256)].map { header, size in
                ByteSlice.joined([
                    ByteSlice(utf8: header).counted, ByteSlice(utf8: claims).counted,
                    ByteSlice([UInt8](repeating: 7, count: size)),
                ])
            }
            return parts + [ByteSlice(utf8: "n,a=s,\u{1}auth=Bearer eyJhbGciOiJSUzI1NiJ9.e30.AAAA\u{1}\u{1}")]
        },
        run: { input in
            var choices = ByteReader(input)
            let parts = [choices.counted(), choices.counted(), choices.part(1024)]
            let encoded = parts.map(Base64URL.encode)
            require(encoded.map(Base64URL.decode) == parts, "bytes survive encoding")
            let whole = ByteString(input)
            require(Base64URL.decode(whole).map(Base64URL.encode) ?? whole == whole, "bytes have one encoding")
            for token in [encoded.joined(separator: "."), BearerMessage(input)?.token ?? whole] {
                _ = JSONWebToken.resembles(token)
                guard case .valid = verifier.verify(token, keys: providerKeys, now: 0) else { continue }
                require(false, "nobody signs without the key")
            }
        })

    static let oauthKeys = FuzzTarget(
        "oauth-keys", "key sets and discovery documents of an identity provider, and the file with the saved keys",
        // OpenSSL takes about a millisecond for each of 100 keys.
        budget: .node,
        seeds: {
            let set = SigningKey.set(ofTexts: [SigningKey.rsa.jwk(#","use":"sig""#), SigningKey.first.jwk()])
            let saved = SavedKeySet(origin: "o", time: 1, document: set)
            return [set, saved.file, ByteSlice(utf8: #"{"issuer":"i","jwks_uri":"https://i/keys"}"#)]
        },
        run: { input in
            require(accepted { try KeySet(input) }?.count ?? 0 <= 100, "a key set is bounded")
            _ = accepted { try KeySet.location(inDiscovery: input, of: "i") }
            guard let saved = accepted({ try SavedKeySet(input) }) else { return }
            require(saved.file == input, "the file survives encoding")
        })
}
