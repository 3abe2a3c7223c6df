import HoldfastBytes
import HoldfastDigests

/// Password for the admin port, derived from the cluster key. It does not reveal the key, so its owner cannot act as a
/// node. Format: the scope, a hyphen and 64 hexadecimal digits.
package struct AdminToken: Sendable, Equatable {
    package enum Scope: String, CaseIterable, Sendable {
        /// Allows every request.
        case admin
        /// Allows GET and HEAD requests, including those for the content of messages.
        case messages
        /// Allows GET and HEAD requests for names and metrics.
        case read
        /// Allows only the requests of `holdfast backup`.
        case backup
        /// Allows only the request with which another shard asks for this shard's status.
        case shard
    }

    package let text: String
    /// Scheme of the header `Authorization`.
    package private(set) var scheme = "Bearer"

    /// Makes the credentials of a user (RFC 7617), which a client sends in place of a token.
    package init(user: String, password: String) {
        text = Base64.encode(ByteSlice(utf8: "\(user):\(password)"))
        scheme = "Basic"
    }

    /// Makes credentials from a token of an identity provider.
    package init(oauthToken: String) { text = oauthToken }

    package init(_ scope: Scope, key: ClusterKey) {
        text = scope.rawValue + "-" + key.hexadecimalSignature(ByteSlice(utf8: scope.rawValue), as: .token)
    }

    /// Parses a token; nil if `text` has another format.
    package init?(_ text: String) {
        let parts = ByteString(text).split(separator: "-", omittingEmptySubsequences: false)
        guard parts.count == 2, Scope(named: parts[0]) != nil, parts[1].count == 64,
            parts[1].lowercased().allSatisfy("0123456789abcdef".utf8.contains)
        else { return nil }
        self.text = text
    }

    /// Scope of this token; nil if none of `keys` has made it.
    package func scope(for keys: KeyRing) -> Scope? {
        guard let scope = Scope(rawValue: String(text.prefix { $0 != "-" })) else { return nil }
        return keys.accepted.contains { AdminToken(scope, key: $0) == self } ? scope : nil
    }

    package static func == (left: AdminToken, right: AdminToken) -> Bool {
        ByteSlice(utf8: left.text).isEqualInConstantTime(to: ByteSlice(utf8: right.text))
    }
}
