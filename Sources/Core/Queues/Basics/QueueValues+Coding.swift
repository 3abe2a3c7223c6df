import HoldfastBroker
import HoldfastBytes
import HoldfastRecords

extension Receipt: BinaryCodable {
    package func encode(into writer: inout ByteWriter) {
        writer.uint64(queue)
        writer.int64(message.offset)
        writer.int32(message.size)
        writer.uint8(message.priority)
        writer.int32(attempts.requeues)
        writer.int32(attempts.failures)
        writer.uint8(needsAck ? 1 : 0)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        queue = try reader.uint64()
        message = .init(offset: try reader.int64(), size: try reader.int32(), priority: try reader.uint8())
        var attempts = ReadyMessages.Attempts()
        attempts.requeues = try reader.int32()
        attempts.failures = try reader.int32()
        self.attempts = attempts
        needsAck = try reader.uint8() != 0
        if message.offset < 0 || message.size < 0 || attempts.failures < 0 { throw .badValue("receipt", offset) }
    }
}

extension QueueMessage {
    func encode(into writer: inout ByteWriter) {
        writer.shortString(exchange)
        writer.shortString(routingKey)
        properties.encode(into: &writer)
        body.encode(into: &writer)
    }

    /// Replaces this message by the next one. Its properties and body are slices of the reader's bytes.
    mutating func replace(from reader: inout ByteReader) throws(DecodeError) {
        try reader.shortString(replacing: &exchange)
        try reader.shortString(replacing: &routingKey)
        properties = try reader.bytes(Int(try reader.uint32()))
        body = try reader.bytes(Int(try reader.uint32()))
    }
}

extension Delivery {
    package func encode(into writer: inout ByteWriter) {
        message.encode(into: &writer)
        receipt.encode(into: &writer)
        writer.uint8((isRedelivered ? 1 : 0) | (showsCounts ? 2 : 0))
    }

    /// Decodes a delivery. `last` is the message before it, whose exchange and routing key it shares if they are equal.
    package init(from reader: inout ByteReader, last: inout QueueMessage) throws(DecodeError) {
        try last.replace(from: &reader)
        message = last
        receipt = try Receipt(from: &reader)
        let flags = try reader.uint8()
        isRedelivered = flags & 1 != 0
        showsCounts = flags & 2 != 0
    }
}

extension RoutableMessage: BinaryCodable {
    /// Encodes the message. Most messages have no keys of their own, and then need only one byte for them.
    package func encode(into writer: inout ByteWriter) {
        message.encode(into: &writer)
        writer.int64(attributes.lifetime ?? -1)
        writer.int16(attributes.priority.map { Int16($0) } ?? -1)
        let hasKeys = recordKey != nil || !extraKeys.isEmpty || !hiddenKeys.isEmpty
        writer.uint8(hasKeys ? 1 : 0)
        if hasKeys { writer.write(recordKey, extraKeys.map(ShortName.init), hiddenKeys.map(ShortName.init)) }
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        let message = QueueMessage(
            exchange: try reader.shortString(), routingKey: try reader.shortString(),
            properties: try reader.bytes(Int(try reader.uint32())), body: try reader.bytes(Int(try reader.uint32())))
        let lifetime = try reader.int64()
        let priority = UInt8(exactly: try reader.int16())
        let hasKeys = try reader.uint8() != 0
        let recordKey = hasKeys ? try ByteSlice?(from: &reader) : nil
        let extraKeys = hasKeys ? try reader.shortStrings() : []
        let hiddenKeys = hasKeys ? try reader.shortStrings() : []
        self.init(message)
        attributes.lifetime = lifetime < 0 ? nil : lifetime
        attributes.priority = priority
        self.recordKey = recordKey
        self.extraKeys = extraKeys
        self.hiddenKeys = hiddenKeys
    }
}

extension ConsumerOptions: BinaryCodable {
    package func encode(into writer: inout ByteWriter) {
        writer.write(isExclusive, acknowledges, priority, Int64(maximumPropertyBytes), timeout, streamStart)
        writer.write(streamFilter)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        isExclusive = try reader.read()
        acknowledges = try reader.read()
        priority = try reader.read()
        maximumPropertyBytes = Int(try reader.int64())
        timeout = try reader.read()
        streamStart = try reader.read()
        streamFilter = try reader.read()
    }
}

extension StreamStart: BinaryCodable {
    package func encode(into writer: inout ByteWriter) {
        switch self {
        case .offset(let offset, let time): writer.write(1 as UInt8, offset, time)
        case .age(let milliseconds): writer.write(2 as UInt8, milliseconds)
        case .last: writer.uint8(3)
        }
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        switch try reader.uint8() {
        case 1: self = .offset(try reader.int64(), time: try reader.int64())
        case 2: self = .age(milliseconds: try reader.int64())
        case 3: self = .last
        case let kind: throw .badValue("start of a stream", Int64(kind))
        }
    }
}

extension BindingRequest: BinaryCodable {
    package func encode(into writer: inout ByteWriter) {
        writer.write(source, target, ShortName(destination), ShortName(key), arguments)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        self.init(
            source: try reader.read(), target: try reader.read(), destination: try reader.shortString(),
            key: try reader.shortString(), arguments: try reader.read())
    }
}
