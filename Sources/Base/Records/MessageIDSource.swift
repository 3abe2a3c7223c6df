import HoldfastBytes

/// Id of a message. A generated id also comes with the message's content (see `isGenerated`). The pointers are valid
/// only during a callback.
package struct FoundID {
    package let id: UnsafeRawBufferPointer
    /// Whether a client library has made the id. RocketMQ's C++ client gives some different messages one `UNIQ_KEY`,
    /// so such an id counts only together with `key`, `tags` and `body`.
    package var isGenerated = false
    package var key = UnsafeRawBufferPointer(start: nil, count: 0)
    package var tags = UnsafeRawBufferPointer(start: nil, count: 0)
    package var body = UnsafeRawBufferPointer(start: nil, count: 0)
}

/// Finds the id of a message, whichever protocol has brought it. An empty id is no id.
package final class MessageIDSource: Sendable {
    private static let messageID: ByteString = "message-id"
    private static let correlationID: ByteString = "correlation-id"
    package static let uniqueKey: ByteString = "UNIQ_KEY"
    private static let tags: ByteString = "TAGS"
    private static let envelope = ByteString(QueueMessage.envelopeHeader)

    /// Name of the header or property with the id.
    package let name: ByteString
    /// Whether `UNIQ_KEY` counts if a message has no id that its user has chosen.
    private let usesUniqueKey: Bool
    /// Whether the application sets the id in `name`. False only for `UNIQ_KEY`, which the client library generates.
    private let isChosen: Bool
    package let isRecordKey: Bool

    /// Interprets the setting `holdfast.dedup.id`. AMQP's and RocketMQ's names for a record's key stand for that key.
    package init(setting: ByteString) {
        name = setting.isEmpty ? Self.messageID : setting
        usesUniqueKey = setting.isEmpty || setting == Self.uniqueKey
        isChosen = setting != Self.uniqueKey
        isRecordKey = name == QueueMessage.keyHeader || name == "KEYS"
    }

    /// Whether `id` may be a generated one. RocketMQ's clients make at least 32 hexadecimal digits, in upper case.
    package func mayBeGenerated(_ id: ByteString) -> Bool {
        !isChosen || usesUniqueKey && id.count >= 32 && id.bytes.allSatisfy("0123456789ABCDEF".utf8.contains)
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

    /// Calls `found` if the message has an id.
    package func withID(in properties: MessageProperties, body: ByteSlice, _ found: (FoundID) -> Void) {
        if let id = chosenID(in: properties) { return id.withUnsafeBytes { found(FoundID(id: $0)) } }
        guard usesUniqueKey, let id = properties.id(inHeader: Self.uniqueKey) else { return }
        let key = properties.id(inHeader: QueueMessage.keyHeader)
        let tags = properties.id(inHeader: Self.tags)
        let parts = [id, key ?? "", tags ?? ""].map { ByteSlice($0) } + [body]
        withExtendedLifetime(parts) {
            let bytes = parts.map(\.unsafeBytes)
            found(FoundID(id: bytes[0], isGenerated: true, key: bytes[1], tags: bytes[2], body: bytes[3]))
        }
    }

    private func chosenID(in properties: MessageProperties) -> ByteString? {
        if isRecordKey { return properties.id(inHeader: QueueMessage.keyHeader) }
        if let id = properties.messageID, !id.isEmpty, name == Self.messageID { return id }
        if let id = properties.correlationID, !id.isEmpty, name == Self.correlationID { return properties.run(of: id) }
        return isChosen ? properties.id(inHeader: name).map(properties.run) : nil
    }

    /// Calls `found` if the record has an id.
    package func withID(of record: Record, _ found: (FoundID) -> Void) {
        var writer = ByteWriter()
        writer.recordContent(key: record.key, value: nil, headers: record.headers)
        var reader = ByteReader(writer.finish())
        do {
            try readContent(&reader, value: record.value, found)
        } catch {
            fatalError("MessageIDSource: the record at offset \(record.offset) does not decode: \(error)")
        }
    }

    /// Calls `found` with the position and the id of each record that has an id. `body` has the `count` decompressed
    /// records of a produced batch. Unlike `RecordIterator`, this function makes no slices and no strings.
    package func forEachID(
        in body: ByteSlice, count: Int32, _ found: (UInt32, FoundID) -> Void
    ) throws(RecordError) {
        var reader = ByteReader(body)
        for position in 0..<UInt32(count) {
            do throws(DecodeError) {
                let length = try reader.varint()
                let start = reader.position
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

    /// Reads a record's key, value and headers. Of two headers with one name, the last counts. `value` replaces the
    /// encoded value, so that the caller need not copy it.
    @inline(__always) private func readContent(
        _ reader: inout ByteReader, value: ByteSlice? = nil, _ found: (FoundID) -> Void
    ) throws(DecodeError) {
        let key = try reader.field()
        let encodedBody = try reader.field()
        let body = value?.unsafeBytes ?? encodedBody
        defer { withExtendedLifetime(value) {} }
        let none = UnsafeRawBufferPointer(start: nil, count: 0)
        var id = none
        var generated = none
        var tags = none
        var envelope = none
        let count = try reader.varint()
        try reader.requireElements(Int(count), minimumSize: 2)
        for _ in 0..<count {
            let header = try reader.field()
            let value = try reader.field()
            if isChosen, name.equals(header) {
                id = value
            } else if usesUniqueKey, Self.uniqueKey.equals(header) {
                generated = value
            } else if usesUniqueKey, Self.tags.equals(header) {
                tags = value
            } else if envelope.isEmpty, Self.envelope.equals(header) {
                envelope = value
            }
        }
        if isRecordKey { id = key }
        if !isRecordKey, !envelope.isEmpty, findID(inEnvelope: envelope, header: id, body: body, found) { return }
        if !id.isEmpty { return found(FoundID(id: id)) }
        if !isRecordKey, !generated.isEmpty {
            found(FoundID(id: generated, isGenerated: true, key: key, tags: tags, body: body))
        }
    }

    /// Calls `found` for an AMQP message whose record a Kafka client has copied, including the header `hf.amqp`
    /// (`bytes`). `given` is the value of the record header `name`; it may be a copy made by `PlainHeaders`. Returns
    /// false if the message has no id, or if `given` shows that the Kafka client has set a different one.
    private func findID(
        inEnvelope bytes: UnsafeRawBufferPointer, header given: UnsafeRawBufferPointer, body: UnsafeRawBufferPointer,
        _ found: (FoundID) -> Void
    ) -> Bool {
        guard bytes.count <= QueueMessage.maximumHeaderBytes else { return false }
        let header = RecordHeader(name: QueueMessage.envelopeHeader, value: ByteSlice(bytes))
        let record = Record(offset: 0, timestamp: 0, key: nil, value: nil, headers: [header])
        let properties = QueueMessage.read(record, of: "").1
        guard given.isEmpty || properties.id(inHeader: name)?.equals(given) == true else { return false }
        var isFound = false
        withID(in: properties, body: .empty) {
            var id = $0
            id.body = body
            isFound = true
            found(id)
        }
        return isFound
    }
}

extension MessageProperties {
    /// Id of one run of a Celery task; `id` itself for the first run, and for other messages. `retry()` and `replace()`
    /// keep the task's id and its user's headers. A retry also keeps the body, so only Celery's counters differ.
    fileprivate func run(of id: ByteString) -> ByteString {
        guard let headers, headers["task"] != nil else { return id }
        let retries = headers["retries"]?.integer ?? 0
        let replacements = headers["replaced_task_nesting"]?.integer ?? 0
        if retries == 0, replacements == 0 { return id }
        return ByteString(id.bytes + Array("\0\(replacements).\(retries)".utf8))
    }

    /// Value of a header as an id; nil if it is empty, or neither text nor an integer.
    fileprivate func id(inHeader name: ByteString) -> ByteString? {
        switch headers?[name] {
        case .text(let id), .bytes(let id): id.isEmpty ? nil : id
        case let other: other?.integer.map { ByteString(String($0)) }
        }
    }
}

extension ByteReader {
    /// Reads a field of a record; null counts as empty. The result is valid as long as the reader's slice.
    @inline(__always) fileprivate mutating func field() throws(DecodeError) -> UnsafeRawBufferPointer {
        let length = try varint()
        let start = position
        if length != -1 { try skip(Int(length)) }
        return UnsafeRawBufferPointer(rebasing: slice.unsafeBytes[start..<position])
    }
}

extension ByteString {
    @inline(__always) fileprivate func equals(_ other: UnsafeRawBufferPointer) -> Bool {
        count == other.count && bytes.withUnsafeBytes { $0.elementsEqual(other) }
    }
}
