import HoldfastBytes

/// Clients that a rate quota applies to, selected by user, by client id, or by both (KIP-55). At least one of `user`
/// and `client` is set.
package struct RateQuotaEntity: Hashable, Sendable {
    package enum Name: Hashable, Sendable {
        /// All users, or all client ids, that have no quota of their own.
        case standard
        case named(ByteString)
    }

    package let user: Name?
    package let client: Name?

    package init(user: Name?, client: Name?) {
        self.user = user
        self.client = client
    }
}

extension RateQuotaEntity.Name {
    /// Sort order: nil, then `standard`, then names.
    static func precedes(_ one: Self?, _ other: Self?) -> Bool {
        switch (one, other) {
        case (_, nil): false
        case (nil, _): true
        case (.standard, .standard): false
        case (.standard, .named): true
        case (.named, .standard): false
        case (.named(let one), .named(let other)): one < other
        }
    }
}

extension RateQuotaEntity {
    func precedes(_ other: RateQuotaEntity) -> Bool {
        if user != other.user { return Name.precedes(user, other.user) }
        return Name.precedes(client, other.client)
    }
}

extension RateQuotaEntity: BinaryCodable {
    package func encode(into writer: inout ByteWriter) {
        for name in [user, client] {
            switch name {
            case nil: writer.uint8(0)
            case .standard: writer.uint8(1)
            case .named(let name): writer.write(2 as UInt8, name)
            }
        }
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        user = try Self.name(from: &reader)
        client = try Self.name(from: &reader)
        if user == nil && client == nil { throw .badValue("quota entity", 0) }
    }

    private static func name(from reader: inout ByteReader) throws(DecodeError) -> Name? {
        switch try reader.uint8() {
        case 0: nil
        case 1: .standard
        case 2: .named(try reader.read())
        case let other: throw .badValue("quota name", Int64(other))
        }
    }
}
