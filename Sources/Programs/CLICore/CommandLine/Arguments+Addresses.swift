import HoldfastBytes
import HoldfastSystemIO

extension Arguments {
    /// Addresses in the value of a flag: "host:port,host:port", at least one.
    package func addresses(_ name: String) throws(CommandError) -> [Address] {
        try Self.addresses(try text(name), "--\(name)")
    }

    /// Parses a list of addresses. Errors use `name` to say where `text` comes from.
    package static func addresses(_ text: String, _ name: String) throws(CommandError) -> [Address] {
        var found: [Address] = []
        for part in SettingText.words(in: text) {
            guard let address = Address(part) else {
                throw .usage("\(name): '\(part)' is not HOST:PORT")
            }
            found.append(address)
        }
        guard !found.isEmpty else { throw .usage("\(name) lists no address") }
        return found
    }
}
