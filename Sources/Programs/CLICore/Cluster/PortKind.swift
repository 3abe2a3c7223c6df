import HoldfastBytes
import HoldfastSystemIO

/// Kind of a node's port. The raw value is the flag for its addresses.
package enum PortKind: String, CaseIterable, Sendable {
    case kafka = "bootstrap"
    case admin, amqp

    var title: String { self == .kafka ? "Kafka" : self == .amqp ? "AMQP" : "admin" }

    fileprivate var defaultPort: Int { self == .kafka ? 9092 : self == .amqp ? 5672 : 8081 }

    /// Addresses of the cluster that `cluster/up` starts on this machine.
    var local: String { (0..<3).map { "127.0.0.1:\(defaultPort + $0)" }.joined(separator: ",") }

    /// URL schemes, and whether each means TLS; nil leaves that to the flags.
    private var schemes: [(name: String, usesTLS: Bool?)] {
        switch self {
        case .admin: [("http", false), ("https", true)]
        case .amqp: [("amqp", false), ("amqps", true)]
        case .kafka:
            [("kafka", nil), ("ssl", true), ("sasl_ssl", true), ("plaintext", false), ("sasl_plaintext", false)]
        }
    }

    /// Parses a list of `[SCHEME://]HOST[:PORT]`. Errors use `source` to say where `text` comes from. An address
    /// without a scheme uses TLS if another one does, or if `prefersTLS` is set.
    func ports(_ text: String, _ source: String, prefersTLS: Bool = false) throws(CommandError) -> [NodePort] {
        if text.contains("@") { throw .usage("\(source): an address cannot contain a user; give --login") }
        let parts = SettingText.words(in: text)
        if parts.isEmpty { throw .usage("\(source) lists no address") }
        let found = parts.map { part in schemes.first { part.lowercased().hasPrefix($0.name + "://") } }
        let fallback = prefersTLS || found.contains { $0?.usesTLS == true }
        var ports: [NodePort] = []
        for (part, scheme) in zip(parts, found) {
            // An address that is copied from the web UI ends with "/#/view".
            var bare = part.dropFirst(scheme.map { $0.name.count + 3 } ?? 0).prefix { $0 != "#" }
            if bare.hasSuffix("/") { bare.removeLast() }
            let usesTLS = scheme?.usesTLS ?? fallback
            let hasPort = bare.contains(":") && !bare.hasSuffix("]")
            let full = hasPort ? String(bare) : "\(bare):\(self == .amqp && usesTLS ? 5671 : defaultPort)"
            guard !bare.contains("/"), Int(bare) == nil, let address = Address(full) else {
                let names = schemes.map { $0.name + "://" }.joined(separator: ", ")
                throw .usage("\(source): '\(part)' is not HOST:PORT or HOST; it may begin with \(names)")
            }
            ports.append(NodePort(kind: self, address: address, usesTLS: usesTLS, isClear: scheme?.usesTLS == false))
        }
        return ports
    }
}

/// One port of a node, as the user or the node has named it.
struct NodePort: Sendable, Hashable {
    let kind: PortKind
    let address: Address
    let usesTLS: Bool
    /// Whether the user has chosen a scheme without TLS, and so accepts that a password is readable.
    var isClear = false
    /// Whether the port requires authentication; nil if that is unknown.
    var needsAuthentication: Bool?

    /// Admin port of the same node, if that has the default ports. The nodes of `cluster/up` count up from these.
    var siblingAdminPort: NodePort {
        let offset = Int(address.port) - kind.defaultPort
        let port = PortKind.admin.defaultPort + (0..<9 ~= offset ? offset : 0)
        return NodePort(
            kind: .admin, address: Address(host: address.host, port: UInt16(port)), usesTLS: usesTLS, isClear: isClear)
    }
}
