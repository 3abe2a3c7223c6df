import HoldfastBytes
import HoldfastRecords

/// Value of the argument `x-queue-type`. All types are replicated; they differ in defaults and in their policies.
package enum QueueType: UInt8, CaseIterable, Sendable, BinaryCodable {
    case classic, quorum, stream

    package static let argument: ByteString = "x-queue-type"

    package var name: ByteString { ["classic", "quorum", "stream"][Int(rawValue)] }

    package init?(name: ByteString) {
        guard let found = Self.allCases.first(where: { $0.name == name }) else { return nil }
        self = found
    }

    package init(_ arguments: FieldTable) {
        self = arguments[Self.argument]?.text.flatMap { Self(name: $0) } ?? .classic
    }
}

/// A namespace for queues, exchanges and policies.
package struct VirtualHost: Equatable, Sendable {
    /// The part of a virtual host that the operator sets.
    package struct Options: Equatable, Sendable {
        /// Type of a new durable queue whose declaration names none.
        package var defaultQueueType = QueueType.classic
        /// Free text of at most 255 bytes.
        package var description: ByteString = ""

        package init() {}
    }

    package let name: ByteString
    /// Log index of the creation. It tells this virtual host from an earlier one with the same name.
    package let createdAt: UInt64
    package internal(set) var options = Options()
    /// Whether the leader is deleting the queues and exchanges. For clients, the virtual host is gone already.
    package internal(set) var isDeleting = false
    /// Policies in the order of their precedence: by falling priority, and then by name.
    package internal(set) var policies: [Policy] = []
    /// Queues and exchanges about which the web UI does not warn, sorted.
    package internal(set) var muted: [MutedName] = []

    package func isMuted(_ name: MutedName) -> Bool { muted[muted.lowerBound { $0 < name }...].first == name }
}

extension VirtualHost.Options: BinaryCodable {
    package func encode(into writer: inout ByteWriter) { writer.write(defaultQueueType, ShortName(description)) }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        defaultQueueType = try reader.read()
        description = try reader.shortString()
    }
}

extension VirtualHost: BinaryCodable {
    package func encode(into writer: inout ByteWriter) {
        writer.write(ShortName(name), createdAt, options, isDeleting, policies, muted)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        name = try reader.shortString()
        createdAt = try reader.read()
        options = try reader.read()
        isDeleting = try reader.read()
        policies = try reader.read()
        muted = try reader.read()
    }
}

/// A queue or an exchange in `VirtualHost.muted`. It stays muted if it is deleted and declared again.
package struct MutedName: Comparable, Sendable, BinaryCodable {
    package let name: ByteString
    package let isExchange: Bool

    package init(_ name: ByteString, isExchange: Bool) {
        self.name = name
        self.isExchange = isExchange
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        self.init(try reader.shortString(), isExchange: try reader.read())
    }

    package func encode(into writer: inout ByteWriter) { writer.write(ShortName(name), isExchange) }

    package static func < (left: Self, right: Self) -> Bool {
        left.isExchange == right.isExchange ? left.name < right.name : right.isExchange
    }
}
