import HoldfastBytes

/// A password in RabbitMQ's form: a salt, followed by the hash of that salt and the password.
package struct PasswordHash: Equatable, Sendable {
    package static let saltBytes = 4

    /// Mechanism with the same hash function.
    package let mechanism: ScramMechanism
    package let bytes: ByteSlice

    package init(_ mechanism: ScramMechanism, bytes: ByteSlice) {
        self.mechanism = mechanism
        self.bytes = bytes
    }
}

/// The data that RabbitMQ has about a user. Each account belongs to a user in `ScramUsers`.
package struct Account: Equatable, Sendable {
    package let name: ByteString
    /// Roles in the management API, such as "administrator".
    package internal(set) var tags: [ByteString] = []
    /// Hash of the current password, if known. It checks the first login, and stays so that an export can contain it.
    package internal(set) var hash: PasswordHash?
}

/// Regular expressions for the queues and exchanges that a user may use in a virtual host. An empty one matches none.
package struct VirtualHostPermission: Equatable, Sendable {
    package let user: ByteString
    package let host: ByteString
    package let configure: ByteString
    package let write: ByteString
    package let read: ByteString

    package init(user: ByteString, host: ByteString, configure: ByteString, write: ByteString, read: ByteString) {
        self.user = user
        self.host = host
        self.configure = configure
        self.write = write
        self.read = read
    }
}

extension ScramCredential {
    /// Credential that no password fits, for a user whose password the cluster has not seen yet.
    package static func pending(salt: ByteSlice) -> Self {
        Self(salt: salt, iterations: 8192, storedKey: ByteSlice(repeatElement(0, count: 32)), serverKey: .empty)
    }

    package var isPending: Bool { serverKey.isEmpty }
}

extension ScramUsers {
    package func contains(_ name: ByteString) -> Bool {
        ScramMechanism.allCases.contains { credential(of: name, $0) != nil }
    }

    /// Names of all users, sorted.
    package var names: [ByteString] { entries.reduce(into: []) { if $0.last != $1.name { $0.append($1.name) } } }
}

extension PasswordHash: BinaryCodable {
    package func encode(into writer: inout ByteWriter) { writer.write(mechanism, bytes) }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        self.init(try reader.read(), bytes: try reader.read())
    }
}

extension Account: BinaryCodable {
    package func encode(into writer: inout ByteWriter) { writer.write(name, tags, hash) }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        self.init(name: try reader.read(), tags: try reader.read(), hash: try reader.read())
    }
}

extension VirtualHostPermission: BinaryCodable {
    package func encode(into writer: inout ByteWriter) { writer.write(user, ShortName(host), configure, write, read) }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        self.init(
            user: try reader.read(), host: try reader.shortString(), configure: try reader.read(),
            write: try reader.read(),
            read: try reader.read())
    }
}
