import HoldfastBytes
import HoldfastGatewayCore
import HoldfastObjectStorage
import HoldfastPorts
import HoldfastReports
import HoldfastSystemIO

/// Settings of a node whose cluster has several shards.
struct ShardConfiguration: Sendable {
    fileprivate static let securePrefix = "https://"

    let settings: ShardSettings
    let authorityFile: String?
    /// Tokens from `shards-token-file`, by shard.
    let tokens: [Int: AdminToken]

    /// Returns nil without the setting `shards`.
    init?(_ values: SettingValues, adminListen: Address) throws(ConfigurationError) {
        let own = try values.integer("shard")
        guard let list = try values.optionalText("shards") else {
            if own == 0 { return nil }
            throw ConfigurationError("shard is \(own), but shards is not set; list the other shards there")
        }
        var seen: Set<Address> = []
        var others: [ShardSettings.Other] = []
        for part in ByteString(list).split(separator: ";").map(\.trimmed) where !part.isEmpty {
            guard let (shard, rest) = Self.numbered(part), case let words = rest.split(separator: ","), !words.isEmpty
            else {
                throw ConfigurationError("shards: '\(part)' is not N=HOST:PORT,... with N from 0 to 15")
            }
            if shard == own {
                throw ConfigurationError(
                    "shards lists shard \(own), which is this node's own; list only the others, or correct 'shard'")
            }
            if others.contains(where: { $0.shard == shard }) {
                throw ConfigurationError("shards lists shard \(shard) twice")
            }
            var addresses: [String] = []
            for word in words {
                let (address, isSecure) = try Self.address(word.trimmed.description)
                if address == adminListen {
                    throw ConfigurationError("shards lists \(address), which is this node's admin-listen")
                }
                guard seen.insert(address).inserted else { throw ConfigurationError("shards lists \(address) twice") }
                addresses.append((isSecure ? Self.securePrefix : "") + address.description)
            }
            others.append(ShardSettings.Other(shard: shard, addresses: addresses))
        }
        if others.isEmpty { throw ConfigurationError("shards lists no shard") }
        settings = ShardSettings(own: own, others: others)
        guard settings.all.contains(0) else { throw ConfigurationError("shards must list shard 0") }
        authorityFile = try values.optionalText("shards-ca-file")
        tokens = try Self.tokens(in: values.shardTokenLines ?? [])
    }

    /// Splits a text of the form N=REST; nil unless N is the number of a shard.
    private static func numbered(_ text: ByteString) -> (shard: Int, rest: ByteString)? {
        let sides = text.split(separator: "=", maxSplits: 1)
        guard sides.count == 2, let shard = Int(sides[0].trimmed), ShardSettings.numbers.contains(shard) else {
            return nil
        }
        return (shard, sides[1].trimmed)
    }

    private static func address(_ text: String) throws(ConfigurationError) -> (Address, isSecure: Bool) {
        let isSecure = text.hasPrefix(securePrefix)
        guard let address = Address(String(text.dropFirst(isSecure ? securePrefix.count : 0))), address.isReachable,
            address.host.allSatisfy({ $0.isASCII && ($0.isLetter || $0.isNumber || "-._:".contains($0)) })
        else {
            let advice = text.contains("=") ? "; put ';' between two shards" : ""
            throw ConfigurationError("shards: '\(text)' is neither HOST:PORT nor https://HOST:PORT\(advice)")
        }
        guard isSecure || isLoopbackAddress(address.host) else {
            throw ConfigurationError(
                "shards: \(address) is not on loopback, so it needs https://; set admin-tls on the nodes of that shard")
        }
        return (address, isSecure)
    }

    /// The errors never show a line, because it may hold a secret.
    private static func tokens(in lines: [String]) throws(ConfigurationError) -> [Int: AdminToken] {
        var tokens: [Int: AdminToken] = [:]
        for (number, line) in lines.enumerated() where !SettingText.isBlank(line) {
            guard let (shard, rest) = numbered(ByteString(line).trimmed),
                rest.hasPrefix("\(AdminToken.Scope.shard.rawValue)-"),
                let token = AdminToken(rest.description), tokens.updateValue(token, forKey: shard) == nil
            else {
                throw ConfigurationError(
                    "shards-token-file: line \(number + 1) is not N=TOKEN for another shard, with a token from "
                        + "'holdfast token --scope shard'")
            }
        }
        return tokens
    }
}

/// Real `ShardCalls`: HTTP requests to the admin ports of the other shards.
private final class SystemShardCalls: ShardCalls {
    private let getter: HTTPGetter
    private let tokens: [Int: AdminToken]
    private let keys: KeyRing?

    init(_ configuration: ShardConfiguration, keys: KeyRing?, loop: EventLoop) throws(SystemError) {
        getter = try HTTPGetter(
            authorityFile: configuration.authorityFile, authoritySetting: "shards-ca-file", thread: "shards", loop: loop
        )
        tokens = configuration.tokens
        self.keys = keys
    }

    func ask(
        _ address: String, ofShard shard: Int, _ request: ShardRequest,
        done: @escaping (Result<ByteSlice, ShardCallError>) -> Void
    ) {
        // Shards with the same cluster key accept each other's own tokens.
        let token = tokens[shard] ?? keys.map { AdminToken(.shard, key: $0.current) }
        let origin = address.hasPrefix(ShardConfiguration.securePrefix) ? address : "http://" + address
        getter.get(
            origin: origin, target: request.target, headers: token.map { ["Authorization: Bearer " + $0.text] } ?? [],
            maximumBytes: request.maximumAnswerBytes
        ) { outcome in
            switch outcome {
            case .success(let (status, body)): done(status == 200 ? .success(body) : .failure(Self.error(status, body)))
            case .failure(let error):
                // The caller names the address itself.
                let text = "\(error)"
                let prefix = origin + ": "
                let reason = text.hasPrefix(prefix) ? String(text.dropFirst(prefix.count)) : text
                done(.failure(error.kind == .refused ? .refused(reason) : .unreachable(reason)))
            }
        }
    }

    private static func error(_ status: Int, _ body: ByteSlice) -> ShardCallError {
        if status == 401 {
            return .refused("it refuses the token; give all shards one cluster key, or set shards-token-file")
        }
        var reason = "HTTP \(status)"
        do {
            let report = Report<ErrorFields>(json: try JSONValue(parsing: body.text, maximumValues: 16))
            if let message = report.error { reason = ByteString(message).clipped(to: 200).description.printable }
        } catch {
            reason += ", and it is not an admin port"
        }
        return status >= 500 ? .unreachable(reason) : .refused(reason)
    }
}

extension Configuration {
    /// Number of this node's shard, from 0 to 15. A cluster without the setting `shards` is shard 0.
    package var shard: Int { shards?.settings.own ?? 0 }

    /// Lets the hub exchange statuses with the other shards. Without the setting `shards`, it does nothing.
    package func joinShards(_ hub: GatewayHub, keys: KeyRing?, loop: EventLoop) throws(ServerError) {
        guard let shards else { return }
        do {
            hub.joinShards(shards.settings, calls: try SystemShardCalls(shards, keys: keys, loop: loop))
        } catch {
            throw .system(error)
        }
    }
}
