import HoldfastBytes

/// All quotas, sorted by entity.
package struct RateQuotaTable: Sendable {
    package struct Value: Hashable, Sendable {
        package let kind: RateQuotaKind
        package let bits: UInt64
    }

    package struct Entry: Hashable, Sendable {
        package let entity: RateQuotaEntity
        /// Rate quotas of the entity, sorted by kind; never empty.
        package internal(set) var values: [Value]
    }

    package private(set) var entries: [Entry] = []
    /// Log index of the last entry that changed the quotas; 0 if none did.
    package private(set) var changedAt: UInt64 = 0

    package var isEmpty: Bool { entries.isEmpty }

    package func bits(_ kind: RateQuotaKind, of entity: RateQuotaEntity) -> UInt64? {
        let position = position(of: entity)
        guard position < entries.count, entries[position].entity == entity else { return nil }
        return entries[position].values.first { $0.kind == kind }?.bits
    }

    private func position(of entity: RateQuotaEntity) -> Int { entries.lowerBound { $0.entity.precedes(entity) } }

    mutating func apply(_ command: RateQuotaCommand, index: UInt64) -> ApplyResult {
        changedAt = index
        switch command {
        case .set(let entity, let changes): set(entity, changes)
        }
        return .done
    }

    private mutating func set(_ entity: RateQuotaEntity, _ changes: [RateQuotaChange]) {
        let position = position(of: entity)
        let isKnown = position < entries.count && entries[position].entity == entity
        var values = isKnown ? entries[position].values : []
        for change in changes {
            values.removeAll { $0.kind == change.kind }
            if let bits = change.bits { values.append(Value(kind: change.kind, bits: bits)) }
        }
        values.sort { $0.kind.rawValue < $1.kind.rawValue }
        if isKnown { entries.remove(at: position) }
        if !values.isEmpty { entries.insert(Entry(entity: entity, values: values), at: position) }
    }
}

extension RateQuotaTable.Value: BinaryCodable {
    package func encode(into writer: inout ByteWriter) { writer.write(kind, bits) }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        kind = try reader.read()
        bits = try reader.read()
    }
}

extension RateQuotaTable.Entry: BinaryCodable {
    package func encode(into writer: inout ByteWriter) { writer.write(entity, values) }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        entity = try reader.read()
        values = try reader.read()
        if values.isEmpty || !values.isAscending({ $0.kind.rawValue < $1.kind.rawValue }) {
            throw .badValue("order of quotas", 0)
        }
    }
}

extension RateQuotaTable {
    func encode(into snapshot: inout SnapshotWriter) {
        snapshot.writer.write(changedAt)
        snapshot.list(entries)
    }

    init(from reader: inout ByteReader) throws(DecodeError) {
        changedAt = try reader.read()
        entries = try reader.read()
        if !entries.isAscending({ $0.entity.precedes($1.entity) }) { throw .badValue("order of quotas", 0) }
    }
}
