import HoldfastBytes
import HoldfastRecords

extension AMQPMethod {
    /// Decodes a method. Throws `frameError` (501) if the fields are malformed, and `notImplemented` (540) if the
    /// method is unknown.
    package init(_ payload: ByteSlice) throws(AMQPError) {
        var fields = FieldReader(reader: ByteReader(payload))
        do throws(DecodeError) {
            let id = (try fields.uint16(), try fields.uint16())
            switch id.0 {
            case ..<40: self = try fields.connectionMethod(id)
            case ..<60: self = try fields.declarationMethod(id)
            default: self = try fields.messageMethod(id)
            }
            try fields.reader.requireEnd()
        } catch {
            guard fields.isUnknown else { throw AMQPError(.frameError, "cannot decode a method: \(error)") }
            throw AMQPError(.notImplemented, "unknown method \(payload.uint16(at: 0)).\(payload.uint16(at: 2))")
        }
    }
}

/// Reads the fields of one method.
private struct FieldReader {
    var reader: ByteReader
    /// Unread bits of the method's flag byte; nil before the first flag. Consecutive flags share one byte, lowest bit
    /// first, and no method has two such bytes.
    var bits: UInt8?
    /// Whether reading has failed because no method has the id.
    var isUnknown = false

    mutating func unknown(_ id: (UInt16, UInt16)) -> DecodeError {
        isUnknown = true
        return .badValue("method", Int64(id.1))
    }

    mutating func uint16() throws(DecodeError) -> UInt16 { try reader.uint16() }
    mutating func uint32() throws(DecodeError) -> UInt32 { try reader.uint32() }
    mutating func uint64() throws(DecodeError) -> UInt64 { try reader.uint64() }
    mutating func text() throws(DecodeError) -> ByteString { try reader.shortString() }
    mutating func longText() throws(DecodeError) -> ByteString { try reader.longString() }
    mutating func table() throws(DecodeError) -> FieldTable { try FieldTable(from: &reader) }

    /// Skips the reserved "ticket" with which many methods begin, and reads the name after it.
    mutating func firstName() throws(DecodeError) -> ByteString {
        try reader.skip(2)
        return try text()
    }

    mutating func bit() throws(DecodeError) -> Bool {
        let byte = if let bits { bits } else { try reader.uint8() }
        bits = byte >> 1
        return byte & 1 != 0
    }

    mutating func closeReply() throws(DecodeError) -> CloseReply {
        try CloseReply(code: uint16(), text: text(), method: uint32())
    }

    mutating func connectionMethod(_ id: (UInt16, UInt16)) throws(DecodeError) -> AMQPMethod {
        switch id {
        case (10, 10):
            try reader.skip(2)
            return try .connectionStart(properties: table(), mechanisms: longText(), locales: longText())
        case (10, 11):
            return try .connectionStartOk(properties: table(), mechanism: text(), response: longText(), locale: text())
        case (10, 20): return try .connectionSecure(challenge: longText())
        case (10, 21): return try .connectionSecureOk(response: longText())
        case (10, 30): return try .connectionTune(channelMax: uint16(), frameMax: uint32(), heartbeat: uint16())
        case (10, 31): return try .connectionTuneOk(channelMax: uint16(), frameMax: uint32(), heartbeat: uint16())
        case (10, 40):
            let host = try text()
            _ = try text()
            try reader.skip(1)
            return .connectionOpen(host: host)
        case (10, 41):
            _ = try text()
            return .connectionOpenOk
        case (10, 50): return try .connectionClose(closeReply())
        case (10, 51): return .connectionCloseOk
        case (10, 60): return try .connectionBlocked(reason: text())
        case (10, 61): return .connectionUnblocked
        case (10, 70): return try .updateSecret(secret: longText(), reason: text())
        case (10, 71): return .updateSecretOk
        case (20, 10):
            _ = try text()
            return .channelOpen
        case (20, 11):
            _ = try longText()
            return .channelOpenOk
        case (20, 20): return try .channelFlow(isActive: bit())
        case (20, 21): return try .channelFlowOk(isActive: bit())
        case (20, 40): return try .channelClose(closeReply())
        case (20, 41): return .channelCloseOk
        case (30, 10):
            let realm = try text()
            try reader.skip(1)
            return .accessRequest(realm: realm)
        case (30, 11):
            try reader.skip(2)
            return .accessRequestOk
        default: throw unknown(id)
        }
    }

    mutating func declarationMethod(_ id: (UInt16, UInt16)) throws(DecodeError) -> AMQPMethod {
        switch id {
        case (40, 10):
            return try .exchangeDeclare(
                name: firstName(), type: text(), options: ExchangeOptions(rawValue: reader.uint8()), arguments: table())
        case (40, 11): return .exchangeDeclareOk
        case (40, 20): return try .exchangeDelete(name: firstName(), ifUnused: bit(), noWait: bit())
        case (40, 21): return .exchangeDeleteOk
        case (40, 30):
            return try .exchangeBind(
                destination: firstName(), source: text(), key: text(), noWait: bit(), arguments: table())
        case (40, 31): return .exchangeBindOk
        case (40, 40):
            return try .exchangeUnbind(
                destination: firstName(), source: text(), key: text(), noWait: bit(), arguments: table())
        case (40, 51): return .exchangeUnbindOk
        case (50, 10):
            return try .queueDeclare(
                name: firstName(), options: QueueOptions(rawValue: reader.uint8()), arguments: table())
        case (50, 11): return try .queueDeclareOk(name: text(), messages: uint32(), consumers: uint32())
        case (50, 20):
            return try .queueBind(queue: firstName(), exchange: text(), key: text(), noWait: bit(), arguments: table())
        case (50, 21): return .queueBindOk
        case (50, 30): return try .queuePurge(name: firstName(), noWait: bit())
        case (50, 31): return try .queuePurgeOk(messages: uint32())
        case (50, 40): return try .queueDelete(name: firstName(), ifUnused: bit(), ifEmpty: bit(), noWait: bit())
        case (50, 41): return try .queueDeleteOk(messages: uint32())
        case (50, 50): return try .queueUnbind(queue: firstName(), exchange: text(), key: text(), arguments: table())
        case (50, 51): return .queueUnbindOk
        default: throw unknown(id)
        }
    }

    mutating func messageMethod(_ id: (UInt16, UInt16)) throws(DecodeError) -> AMQPMethod {
        switch id {
        case (60, 10): return try .qos(size: uint32(), count: uint16(), isGlobal: bit())
        case (60, 11): return .qosOk
        case (60, 20):
            return try .consume(
                queue: firstName(), consumer: text(), options: ConsumeOptions(rawValue: reader.uint8()),
                arguments: table())
        case (60, 21): return try .consumeOk(consumer: text())
        case (60, 30): return try .cancel(consumer: text(), noWait: bit())
        case (60, 31): return try .cancelOk(consumer: text())
        case (60, 40): return try .publish(exchange: firstName(), key: text(), isMandatory: bit(), isImmediate: bit())
        case (60, 50): return try .returned(code: uint16(), text: text(), exchange: text(), key: text())
        case (60, 60):
            return try .deliver(consumer: text(), tag: uint64(), isRedelivered: bit(), exchange: text(), key: text())
        case (60, 70): return try .get(queue: firstName(), noAck: bit())
        case (60, 71):
            return try .getOk(tag: uint64(), isRedelivered: bit(), exchange: text(), key: text(), messages: uint32())
        case (60, 72):
            _ = try text()
            return .getEmpty
        case (60, 80): return try .ack(tag: uint64(), multiple: bit())
        case (60, 90): return try .reject(tag: uint64(), requeue: bit())
        case (60, 100): return try .recoverAsync(requeue: bit())
        case (60, 110): return try .recover(requeue: bit())
        case (60, 111): return .recoverOk
        case (60, 120): return try .nack(tag: uint64(), multiple: bit(), requeue: bit())
        case (85, 10): return try .confirmSelect(noWait: bit())
        case (85, 11): return .confirmSelectOk
        case (90, 10): return .txSelect
        case (90, 11): return .txSelectOk
        case (90, 20): return .txCommit
        case (90, 21): return .txCommitOk
        case (90, 30): return .txRollback
        case (90, 31): return .txRollbackOk
        default: throw unknown(id)
        }
    }
}
