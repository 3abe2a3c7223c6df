import HoldfastSystemIO

extension Arguments {
    /// Addresses in the value of a flag: "host:port,host:port", at least one.
    package func addresses(_ name: String) throws(CommandError) -> [Address] {
        try Self.addresses(try text(name), "--\(name)")
    }

    /// Parses a list of addresses. Errors use `name` to say where `text` comes from.
    package static func addresses(_ text: String, _ name: String) throws(CommandError) -> [Address] {
        var found: [Address] = []
        for part in text.split(separator: ",") {
            guard let address = Address(String(part.filter { !$0.isWhitespace })) else {
                throw .usage("\(name): '\(part)' is not HOST:PORT")
            }
            found.append(address)
        }
        guard !found.isEmpty else { throw .usage("\(name) lists no address") }
        return found
    }

    /// Parses a list of admin addresses, which may begin with https:// or http://. An address without a scheme uses
    /// HTTPS if another one does, or if `prefersTLS` is set.
    static func adminAddresses(
        _ text: String, _ name: String, prefersTLS: Bool = false
    ) throws(CommandError) -> [(address: Address, usesTLS: Bool)] {
        let parts = text.filter { !$0.isWhitespace }.split(separator: ",")
        let schemes = parts.map { part in ["https://", "http://"].first(where: part.lowercased().hasPrefix) ?? "" }
        let bare = zip(parts, schemes).map { $0.dropFirst($1.count).dropLast($0.hasSuffix("/") ? 1 : 0) }
        if let (part, _) = zip(parts, bare).first(where: { $1.isEmpty || $1.contains("/") }) {
            throw .usage("\(name): '\(part)' is neither HOST:PORT nor https://HOST:PORT")
        }
        let usesTLS = prefersTLS || schemes.contains("https://")
        return zip(try addresses(bare.joined(separator: ","), name), schemes).map { ($0, usesTLS && $1 != "http://") }
    }
}
