import HoldfastBytes

/// Finds the id of a message, whichever protocol has brought it. An empty id is no id.
package final class MessageIDSource: Sendable {
    private static let messageID: ByteString = "message-id"
    private static let correlationID: ByteString = "correlation-id"
    private static let envelope = ByteString(QueueMessage.envelopeHeader)

    /// Name of the header or property with the id.
    package let name: ByteString
    /// Name that counts if a message lacks `name`.
    private let fallback: ByteString?
    private let isRecordKey: Bool

    /// Interprets the setting `holdfast.dedup.id`. AMQP's and RocketMQ's names for a record's key stand for that key.
    package init(setting: ByteString) {
        (name, fallback) = setting.isEmpty ? (Self.messageID, "UNIQ_KEY") : (setting, nil)
        isRecordKey = name == QueueMessage.keyHeader || name == "KEYS"
    }

    /// Finds the property `message-id` in encoded properties, without decoding the others. Returns nil if the id is
    /// missing there, or has another source.
    package func messageID(in properties: ByteSlice) throws(DecodeError) -> ByteSlice? {
        var reader = ByteReader(properties)
        let flags = try reader.uint16()
        guard flags & 0x0080 != 0, name == Self.messageID else { return nil }
        for _ in 0..<(flags & 0xc000).nonzeroBitCount { try reader.skip(Int(try reader.uint8())) }
        if flags & 0x2000 != 0 { try reader.skip(Int(try reader.uint32())) }
        try reader.skip((flags & 0x1800).nonzeroBitCount)
        for _ in 0..<(flags & 0x0700).nonzeroBitCount { try reader.skip(Int(try reader.uint8())) }
        let id = try reader.bytes(Int(try reader.uint8()))
        return id.isEmpty ? nil : id
    }

    package func id(in properties: MessageProperties) -> ByteString? {
        func header(_ name: ByteString) -> ByteString? {
            switch properties.headers?[name] {
            case .text(let id), .bytes(let id): id.isEmpty ? nil : id
            case let other: other?.integer.map { ByteString(String($0)) }
            }
        }
        if isRecordKey { return header(QueueMessage.keyHeader) }
        if let id = properties.messageID, !id.isEmpty, name == Self.messageID { return id }
        if let id = properties.correlationID, !id.isEmpty, name == Self.correlationID { return id }
        return header(name) ?? fallback.flatMap(header)
    }

    package func id(of record: Record) -> ByteString? {
        var writer = ByteWriter()
        writer.recordContent(key: record.key, value: nil, headers: record.headers)
        var reader = ByteReader(writer.finish())
        var id: ByteString?
        do {
            try readContent(&reader) { id = ByteString(Array($0)) }
        } catch {
            fatalError("MessageIDSource: the record at offset \(record.offset) does not decode: \(error)")
        }
        return id
    }

    /// Calls `found` with the position and the id of each record that has an id. `body` has the `count` decompressed
    /// records of a produced batch. Unlike `RecordIterator`, this function makes no slices and no strings.
    package func forEachID(
        in body: ByteSlice, count: Int32, _ found: (UInt32, UnsafeRawBufferPointer) -> Void
    ) throws(RecordError) {
        var reader = ByteReader(body)
        for position in 0..<UInt32(count) {
            do throws(DecodeError) {
                let (length, start) = (try reader.varint(), reader.position)
                try reader.skip(1)
                _ = try reader.varint()
                let delta = try reader.varint()
                guard delta == Int64(position) else { throw .badValue("offset delta", delta) }
                try readContent(&reader) { found(position, $0) }
                guard Int64(reader.position - start) == length else {
                    throw .badLength(position: start, length: length)
                }
            } catch {
                throw .malformedRecord(index: Int(position), error)
            }
        }
        if !reader.isAtEnd { throw .trailing(reader.remaining) }
    }

    /// Reads a record's key, value and headers. Of two headers with one name, the last counts.
    @inline(__always) private func readContent(
        _ reader: inout ByteReader, _ found: (UnsafeRawBufferPointer) -> Void
    ) throws(DecodeError) {
        let key = try reader.field()
        _ = try reader.field()
        let none = UnsafeRawBufferPointer(start: nil, count: 0)
        var (id, other, envelope) = (none, none, none)
        let count = try reader.varint()
        try reader.requireElements(Int(count), minimumSize: 2)
        for _ in 0..<count {
            let (header, value) = (try reader.field(), try reader.field())
            if name.equals(header) {
                id = value
            } else if fallback?.equals(header) == true {
                other = value
            } else if envelope.isEmpty, Self.envelope.equals(header) {
                envelope = value
            }
        }
        if isRecordKey {
            id = key
        } else if id.isEmpty {
            if !envelope.isEmpty, let id = self.id(inEnvelope: envelope) { return id.withUnsafeBytes(found) }
            id = other
        }
        if !id.isEmpty { found(id) }
    }

    /// Id of an AMQP message whose record a Kafka client has copied.
    private func id(inEnvelope bytes: UnsafeRawBufferPointer) -> ByteString? {
        guard bytes.count <= QueueMessage.maximumHeaderBytes else { return nil }
        let header = RecordHeader(name: QueueMessage.envelopeHeader, value: ByteSlice(bytes))
        let record = Record(offset: 0, timestamp: 0, key: nil, value: nil, headers: [header])
        return id(in: QueueMessage.read(record, of: "").1)
    }
}

extension ByteReader {
    /// Reads a field of a record; null counts as empty. The result is valid as long as the reader's slice.
    @inline(__always) fileprivate mutating func field() throws(DecodeError) -> UnsafeRawBufferPointer {
        let (length, start) = (try varint(), position)
        if length != -1 { try skip(Int(length)) }
        return UnsafeRawBufferPointer(rebasing: slice.unsafeBytes[start..<position])
    }
}

extension ByteString {
    @inline(__always) fileprivate func equals(_ other: UnsafeRawBufferPointer) -> Bool {
        count == other.count && bytes.withUnsafeBytes { $0.elementsEqual(other) }
    }
}
