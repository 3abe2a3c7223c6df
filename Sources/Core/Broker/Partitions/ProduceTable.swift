import HoldfastBytes

/// Table before the batches in a log entry. It lists their partitions and positions, so `apply` need not read the
/// batches.
///
/// Layout: kind (u8), version (u8), length of everything before the first batch (u32), row count (u32), whether the
/// entry has ids (u8), rows, ids, batches. `TransactionEnd`, `Replacement` and `QueueUpdate` have more fields before
/// the batches.
package struct ProduceTable: Equatable, Sendable {
    /// Kinds of commands that begin with a `ProduceTable`. The raw values are unique among all commands.
    enum Kind: UInt8 {
        case produce = 6
        case transactionEnd = 18
        case replacement = 20
        case queueUpdate = 28
    }

    /// Size of the fields before the rows, in bytes.
    package static let headerSize = 11

    package var items: [ProduceItem]
    /// Message ids for the deduplication windows; nil if the entry has none.
    var ids: LoggedIDs?
    /// Level of the command's layout. The positions of the batches depend on it.
    package var level = ClusterLevel.first

    package init(items: [ProduceItem]) { self.items = items }
    init(items: [ProduceItem], ids: LoggedIDs?, level: ClusterLevel) {
        self.items = items
        self.ids = ids
        self.level = level
    }

    /// Size of the header, the rows and the ids, in bytes.
    package var prefixLength: Int { Self.headerSize + items.count * ProduceItem.encodedSize + (ids?.encodedSize ?? 0) }

    /// Number of leading bytes of `payload` that `apply` needs; nil if it needs all of them. Reads only the header.
    package static func prefixLength(of payload: ByteSlice) throws(DecodeError) -> Int? {
        var reader = ByteReader(payload)
        if Kind(rawValue: try reader.uint8()) == nil { return nil }
        try reader.skip(1)
        return Int(try reader.uint32())
    }

    /// Sets the position in each row. The batches are contiguous, and begin `tailLength` bytes after the table.
    mutating func assignPositions(after tailLength: Int) {
        var position = prefixLength + tailLength
        for row in items.indices where !items[row].isShared {
            items[row].position = UInt32(position)
            position += Int(items[row].length)
        }
        assignSharedPositions(from: position)
    }

    func encode() -> ByteSlice { encode(.produce, tail: .empty) }

    /// Encodes everything before the first batch. `tail` has the fields that follow the rows.
    func encode(_ kind: Kind, tail: ByteSlice) -> ByteSlice {
        var writer = ByteWriter(capacity: prefixLength + tail.count, level: level)
        writer.command(kind)
        writer.uint32(UInt32(prefixLength + tail.count))
        writer.uint32(UInt32(items.count))
        writer.write(ids != nil)
        for item in items { item.encode(into: &writer) }
        ids?.encode(into: &writer)
        writer.bytes(tail)
        return writer.finish()
    }

    /// Decodes the table of a log entry with produced batches. `payload` need not contain the batches.
    init(payload: ByteSlice, at level: ClusterLevel) throws(DecodeError) {
        let (table, tail) = try Self.decode(payload, at: level)
        if !tail.isEmpty { throw .badLength(position: 2, length: Int64(table.prefixLength + tail.count)) }
        // Transaction markers are not allowed here: they have no sequence that `apply` could check.
        for item in table.items where item.flags & ProduceItem.markerFlag != 0 {
            throw .badValue("flags", Int64(item.flags))
        }
        self = table
    }

    /// Returns the table, and the fields between it and the first batch. `payload` need not contain the batches.
    static func decode(_ payload: ByteSlice, at level: ClusterLevel) throws(DecodeError)
        -> (table: ProduceTable, tail: ByteSlice)
    {
        var reader = ByteReader(payload)
        try reader.skip(2)
        let prefixLength = Int(try reader.uint32())
        let count = Int(try reader.uint32())
        let hasIDs: Bool = try reader.read()
        try reader.requireElements(count, minimumSize: ProduceItem.encodedSize)
        let tailLength = prefixLength - headerSize - count * ProduceItem.encodedSize
        if tailLength < 0 { throw .badLength(position: 2, length: Int64(prefixLength)) }
        try reader.skip(count * ProduceItem.encodedSize)
        var tail = ByteReader(try reader.bytes(tailLength), level: level)
        let ids = hasIDs ? try LoggedIDs(from: &tail) : nil
        var items: [ProduceItem] = []
        items.reserveCapacity(count)
        let allowsSharing = payload[0] == Kind.queueUpdate.rawValue || payload[0] == Kind.replacement.rawValue
        var position = prefixLength
        for row in 0..<count {
            let item = try ProduceItem(payload, at: headerSize + row * ProduceItem.encodedSize)
            items.append(item)
            if item.isShared, allowsSharing { continue }
            if item.isShared { throw .badValue("flags", Int64(item.flags)) }
            if Int(item.position) != position { throw .badValue("position", Int64(item.position)) }
            position += Int(item.length)
            if item.length == 0 || position > Int(UInt32.max) { throw .badValue("length", Int64(item.length)) }
        }
        var table = ProduceTable(items: items, ids: ids, level: level)
        if allowsSharing { try table.countShares(from: position) }
        return (table, try tail.bytes(tail.remaining))
    }
}
