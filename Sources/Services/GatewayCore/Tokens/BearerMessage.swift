import HoldfastBroker
import HoldfastBytes

/// The client's message of SASL OAUTHBEARER (RFC 7628, section 3.1). Extensions are ignored.
struct BearerMessage: Equatable {
    private static let maximumPairs = 64

    let token: ByteString
    /// User that the client wants to act as, with `Principal.tokenPrefix`; nil if it names none.
    let user: ByteString?

    /// Nil if the message is malformed.
    init?(_ message: ByteSlice) {
        let parts = ByteString(message).split(
            separator: "\u{1}", maxSplits: Self.maximumPairs, omittingEmptySubsequences: false)
        guard parts.count >= 4, parts.suffix(2).allSatisfy(\.isEmpty) else { return nil }
        let header = parts[0].split(separator: ",", maxSplits: 3, omittingEmptySubsequences: false)
        let values = parts.dropFirst().filter { $0.hasPrefix("auth=") }
        let start: ByteString = "auth=bearer "
        guard header.count == 3, header[0] == "n" || header[0] == "y", header[2].isEmpty,
            header[1].isEmpty || header[1].hasPrefix("a="), values.count == 1,
            values[0].prefix(start.count).lowercased() == start
        else { return nil }
        token = values[0].dropFirst(start.count).trimmed
        let name = header[1].dropFirst(2)
        user = name.isEmpty ? nil : "\(Principal.tokenPrefix)\(name)"
    }
}
