import HoldfastAdminCore
import HoldfastBroker
import HoldfastBytes
import HoldfastDigests
import HoldfastGatewayCore
import HoldfastRecords
import HoldfastReports

/// Reads one object in the JSON form of RabbitMQ. Unknown members are ignored, and null counts as missing.
/// Errors never quote a value, which could be a secret.
package struct DefinitionFields {
    /// Member of a queue with the settings that were changed after its declaration.
    static let settingsMember = "holdfast_settings"
    /// Only member of an object that stands for an argument whose type JSON lacks. Its value is the argument in AMQP's
    /// encoding, as Base64.
    static let encodedMember: ByteString = "holdfast_amqp_value"
    /// Stands for the hash of a password that exists only as SCRAM credentials. An empty hash would remove the password
    /// when a tool writes the user back. The text is Base64 for "scram".
    fileprivate static let scramHash: ByteString = "c2NyYW0="
    private static let maximumDepth = FieldTable.maximumDepth / 2

    private let json: JSONValue
    /// Whether the object has parts of a message, whose texts are taken byte for byte.
    private let isMessage: Bool

    package init(_ json: JSONValue, isMessage: Bool = false) {
        self.json = json
        self.isMessage = isMessage
    }

    private func bytes(of text: ByteString) -> ByteString { isMessage ? text : text.fromPlain }

    package subscript(key: String) -> JSONValue? { json[key].flatMap { $0 == .null ? nil : $0 } }

    package func text(_ key: String, default fallback: ByteString? = nil) throws(AdminError) -> ByteString {
        if let text = self[key].map(\.name) ?? fallback { return text }
        throw .badRequest("'\(key)' is missing, or is not a string")
    }

    /// A name or a routing key.
    package func name(_ key: String, default fallback: ByteString? = nil) throws(AdminError) -> ByteString {
        let name = bytes(of: try text(key, default: fallback))
        guard name.count <= NameKind.queue.maximumBytes else { throw .badRequest("'\(key)' is longer than 255 bytes") }
        return name
    }

    package func flag(_ key: String, default fallback: Bool = false) throws(AdminError) -> Bool {
        guard let value = self[key] else { return fallback }
        if let flag = value.flag ?? value.name.flatMap({ ["true": true, "false": false][$0] }) { return flag }
        throw .badRequest("'\(key)' is not true or false")
    }

    package func table(_ key: String) throws(AdminError) -> FieldTable {
        // Older versions of RabbitMQ write an empty table as a list.
        guard let value = self[key], value != .array([]) else { return FieldTable() }
        if let table = try field(value, depth: 0).table { return table }
        throw .badRequest("'\(key)' is not a JSON object")
    }

    private func field(_ value: JSONValue, depth: Int) throws(AdminError) -> FieldValue {
        let limit = Self.maximumDepth
        guard depth < limit else { throw .badRequest("an argument has more than \(limit) levels") }
        switch value {
        case .null: return .void
        case .bool(let flag): return .bool(flag)
        case .integer(let number): return .int64(number)
        case .double(let number): return .double(bits: number.bitPattern)
        case .string(let text): return .text(bytes(of: ByteString(text)))
        case .array(let all):
            return .array(try all.map { item throws(AdminError) in try field(item, depth: depth + 1) })
        case .object(let members) where !isMessage && members.count == 1 && members[0].0 == Self.encodedMember:
            guard let value = members[0].1.text.flatMap({ Base64.decode($0) }).flatMap(FieldValue.init(scalar:)) else {
                throw .badRequest("'\(Self.encodedMember)' is not an encoded number")
            }
            return value
        case .object(let members):
            var table = FieldTable()
            for (key, value) in members {
                let name = bytes(of: key)
                guard name.count <= 255 else { throw .badRequest("the name of an argument is longer than 255 bytes") }
                table.fields.append(.init(name: name, value: try field(value, depth: depth + 1)))
            }
            return .table(table)
        }
    }

    // MARK: Missing features

    /// Whether a table of RabbitMQ's limits limits anything. A negative value means no limit.
    static func hasEffect(limits: JSONValue?) -> Bool {
        guard case .object(let members) = limits else { return ![nil, .null, .array([])].contains(limits) }
        return members.contains { $0.1.int ?? 0 >= 0 }
    }

    /// The features that a user or a virtual host asks for, and that Holdfast does not have.
    package var missingFeatures: [String] {
        let isOn = { (key: String) in (json["metadata"]?[key] ?? json[key])?.flag == true }
        return (Self.hasEffect(limits: self["limits"]) ? ["limits"] : [])
            + ["tracing", "protected_from_deletion"].filter(isOn)
    }

    /// Whether a virtual host has tags. RabbitMQ takes them as a list or as one text.
    package var hasTags: Bool {
        ![nil, .null, .array([]), .string("")].contains(json["metadata"]?["tags"] ?? json["tags"])
    }

    // MARK: Users

    package func user(named name: ByteString) throws(AdminError) -> UserDefinition {
        let user = UserDefinition(name: name, password: try password(), tags: try tags())
        do { try user.validate() } catch { throw AdminError(error) }
        return user
    }

    private func tags() throws(AdminError) -> [ByteString]? {
        switch self["tags"] {
        case nil: nil
        case .string(let text): ByteString(text).replacing(",", with: " ").split(separator: " ")
        case .array(let list) where list.allSatisfy({ $0.text != nil }):
            list.compactMap(\.name?.fromPlain).filter { !$0.isEmpty }
        default: throw .badRequest("'tags' is not a list of strings")
        }
    }

    private func password() throws(AdminError) -> UserDefinition.Password {
        let plain = try text("password", default: "")
        let hash = try text("password_hash", default: "")
        if !plain.isEmpty { return .text(ByteSlice(plain)) }
        if hash == Self.scramHash { return .keep }
        if hash.isEmpty { return self["password"] ?? self["password_hash"] == nil ? .keep : .none }
        let algorithm = try text("hashing_algorithm", default: ScramMechanism.sha256.hashingAlgorithm)
        guard let mechanism = ScramMechanism.allCases.first(where: { $0.hashingAlgorithm == algorithm }) else {
            throw .badRequest("only SHA-256 and SHA-512 password hashes are supported; set a new password")
        }
        guard let bytes = Base64.decode(hash.description) else { throw .badRequest("'password_hash' is not Base64") }
        return .hash(PasswordHash(mechanism, bytes: bytes))
    }

    package func permission(of user: ByteString, in host: ByteString) throws(AdminError) -> VirtualHostPermission {
        let permission = VirtualHostPermission(
            user: user, host: host, configure: try text("configure"), write: try text("write"), read: try text("read"))
        do { try permission.validate() } catch { throw AdminError(error) }
        return permission
    }
}

extension ScramMechanism {
    fileprivate var hashingAlgorithm: ByteString { "rabbit_password_hashing_sha\(self == .sha256 ? 256 : 512)" }
}

extension Broker {
    func hasScramPassword(_ user: ByteString) -> Bool {
        ScramMechanism.allCases.contains { users.credential(of: user, $0)?.isPending == false }
    }

    /// A user in RabbitMQ's form. It contains the password hash, so only administrators may see it.
    package func definition(ofUser user: ByteString) -> Document {
        let hash = accounts[user]?.hash
        let withoutHash = hasScramPassword(user) ? DefinitionFields.scramHash.description : ""
        return [
            "name": user.plain, "password_hash": hash.map { Base64.encode($0.bytes) } ?? withoutHash,
            "hashing_algorithm": (hash?.mechanism ?? .sha256).hashingAlgorithm,
            "tags": (accounts[user]?.tags ?? []).map(\.plain),
            "limits": JSONValue.object([]),
        ]
    }
}

extension VirtualHostPermission {
    package var definition: Document { report(name: \.plain).document }

    package func report(name: (ByteString) -> String) -> Report<PermissionFields> {
        // The patterns are not escaped: `\xNN` is a part of their own syntax.
        [
            \.user: name(user), \.vhost: name(host), \.configure: JSONValue.name(configure),
            \.write: JSONValue.name(write),
            \.read: JSONValue.name(read),
        ]
    }
}
