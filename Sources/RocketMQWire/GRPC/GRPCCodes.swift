import HoldfastBytes

/// The calls of `apache.rocketmq.v2.MessagingService` that Holdfast serves.
package enum GRPCMethod: String, CaseIterable, Sendable {
    case queryRoute = "QueryRoute"
    case queryAssignment = "QueryAssignment"
    case telemetry = "Telemetry"
    case heartbeat = "Heartbeat"
    case notifyClientTermination = "NotifyClientTermination"
    case sendMessage = "SendMessage"
    case endTransaction = "EndTransaction"
    case receiveMessage = "ReceiveMessage"
    case ackMessage = "AckMessage"
    case changeInvisibleDuration = "ChangeInvisibleDuration"
    case forwardMessageToDeadLetterQueue = "ForwardMessageToDeadLetterQueue"

    package static let byPath = Dictionary(uniqueKeysWithValues: allCases.map { ($0.path, $0) })

    package var path: String { "/apache.rocketmq.v2.MessagingService/" + rawValue }
}

/// RocketMQ's result of a gRPC call.
package enum GRPCCode: Int64, Sendable {
    case ok = 20000
    case multipleResults = 30000
    case badRequest = 40000
    case illegalAccessPoint = 40001
    case illegalTopic = 40002
    case illegalConsumerGroup = 40003
    case illegalTag = 40004
    case illegalProperty = 40007
    case invalidTransactionID = 40008
    case illegalMessageID = 40009
    case illegalFilter = 40010
    case illegalInvisibleTime = 40011
    case illegalDeliveryTime = 40012
    case invalidReceipt = 40013
    case conflictWithType = 40014
    case unrecognizedClientType = 40015
    case unauthorized = 40100
    case forbidden = 40300
    case messageNotFound = 40401
    case topicNotFound = 40402
    case payloadTooLarge = 41300
    case bodyTooLarge = 41301
    case tooManyRequests = 42900
    case internalError = 50001
    case unavailable = 50002
    case unsupported = 50500
}

/// The message `Status`, which every response has in field 1.
package struct GRPCStatus: Error, Equatable, Sendable {
    package static let ok = GRPCStatus(.ok, "OK")

    package let code: GRPCCode
    package let reason: String

    package init(_ code: GRPCCode, _ reason: String) { (self.code, self.reason) = (code, reason) }

    /// Translates an error of the parts that gRPC shares with remoting.
    package init(_ error: RocketMQError) {
        switch error.code {
        case .noPermission: code = .forbidden
        case .topicNotExist: code = .topicNotFound
        case .messageIllegal: code = .badRequest
        case .serviceNotAvailable: code = .unavailable
        default: code = .internalError
        }
        reason = error.remark
    }

    package func encode(into writer: inout ProtobufWriter) {
        writer.integer(1, code.rawValue)
        writer.text(2, reason)
    }
}

extension CallHeaders {
    /// Time for which the client waits; nil if it names none.
    package var timeout: Duration? {
        guard let count = Int32(self[.timeout].dropLast()), count >= 0 else { return nil }
        switch self[.timeout].last {
        case "H": return .hours(count)
        case "M": return .seconds(Int64(count).converted(from: .minutes, to: .seconds))
        case "S": return .seconds(count)
        case "m": return .milliseconds(count)
        case "u": return .microseconds(count)
        case "n": return .nanoseconds(count)
        default: return nil
        }
    }

    /// Reads `MQv2-HMAC-SHA1 Credential=USER[/REGION/SERVICE], SignedHeaders=x-mq-date-time, Signature=HEX`. The
    /// signature is in upper case. Returns nil unless the signed text looks like a date: otherwise the signature of an
    /// overheard remoting request would pass.
    package var credential: (user: ByteSlice, signature: ByteSlice)? {
        let (date, words) = (self[.date].utf8, self[.authorization].utf8.split(maxSplits: 8) { ", ".utf8.contains($0) })
        let value = { (name: String) in words.first { $0.starts(with: name.utf8) }?.dropFirst(name.utf8.count) }
        guard (15...40).contains(date.count), date.allSatisfy("0123456789TZ:.+-".utf8.contains),
            date.contains(UInt8(ascii: "T")), let user = value("Credential="), let signature = value("Signature=")
        else { return nil }
        return (ByteSlice(user.prefix { $0 != UInt8(ascii: "/") }), ByteSlice(utf8: Substring(signature).uppercased()))
    }
}

extension ByteSlice {
    /// The bytes as hexadecimal digits in upper case.
    package var upperHex: ByteSlice {
        ByteSlice(
            (0..<2 * count).map { position -> UInt8 in
                let digit = position % 2 == 0 ? self[position / 2] >> 4 : self[position / 2] & 15
                return digit + (digit < 10 ? UInt8(ascii: "0") : UInt8(ascii: "A") - 10)
            })
    }
}
