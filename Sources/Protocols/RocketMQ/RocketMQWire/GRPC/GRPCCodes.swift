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

    package static let servicePath: ByteString = "/apache.rocketmq.v2.MessagingService/"
    package static let byPath = Dictionary(uniqueKeysWithValues: allCases.map { ($0.path, $0) })

    package var path: ByteString { "\(Self.servicePath)\(rawValue)" }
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

    /// Whether the application must change. See `RocketMQError.isPermanent`.
    package var isPermanent: Bool {
        switch self {
        case .badRequest, .illegalAccessPoint, .illegalTopic, .illegalConsumerGroup, .illegalTag, .illegalProperty,
            .illegalMessageID, .illegalFilter, .illegalInvisibleTime, .illegalDeliveryTime, .conflictWithType,
            .unrecognizedClientType, .payloadTooLarge, .bodyTooLarge, .unsupported:
            true
        case .ok, .multipleResults, .invalidTransactionID, .invalidReceipt, .unauthorized, .forbidden, .messageNotFound,
            .topicNotFound, .tooManyRequests, .internalError, .unavailable:
            false
        }
    }
}

/// The message `Status`, which every response has in field 1.
package struct GRPCStatus: Error, Equatable, Sendable {
    package static let ok = GRPCStatus(.ok, "OK")

    package let code: GRPCCode
    package let reason: String

    package init(_ code: GRPCCode, _ reason: String) {
        self.code = code
        self.reason = reason
    }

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
        writer.text(2, ByteString(reason))
    }
}

extension CallHeaders {
    /// Time for which the client waits; nil if it names none.
    package var timeout: Duration? {
        guard let count = Int32(self[.timeout].dropLast()), count >= 0 else { return nil }
        switch self[.timeout].last.map({ Unicode.Scalar($0) }) {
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
        let date = self[.date]
        let words = self[.authorization].split(maxSplits: 8) { ", ".utf8.contains($0) }
        let value = { (name: ByteString) in words.first { $0.starts(with: name) }?.dropFirst(name.count) }
        guard (15...40).contains(date.count), date.allSatisfy("0123456789TZ:.+-".utf8.contains),
            date.contains(UInt8(ascii: "T")), let user = value("Credential="), let signature = value("Signature=")
        else { return nil }
        return (ByteSlice(user.prefix { $0 != UInt8(ascii: "/") }), ByteSlice(ByteString(signature).uppercased()))
    }

    /// The signed date in milliseconds since 1970; nil if it is malformed. Most clients write `20260301T143000Z`. The
    /// client for Rust writes RFC 3339, such as `2026-03-01T14:30:00.25+08:00`.
    package var signedMilliseconds: Int64? {
        var rest = self[.date].bytes[...]
        func number(_ length: Int, after separators: String, in range: ClosedRange<Int64>) -> Int64? {
            if let first = rest.first, separators.utf8.contains(first) { rest.removeFirst() }
            let digits = rest.prefix(length).map { Int64($0) - Int64(UInt8(ascii: "0")) }
            guard digits.count == length, digits.allSatisfy({ 0 <= $0 && $0 <= 9 }) else { return nil }
            rest.removeFirst(length)
            let value = digits.reduce(0) { $0 * 10 + $1 }
            return range.contains(value) ? value : nil
        }
        guard let year = number(4, after: "", in: 1...9999), let month = number(2, after: "-", in: 1...12),
            let day = number(2, after: "-", in: 1...31), let hour = number(2, after: "T", in: 0...23),
            let minute = number(2, after: ":", in: 0...59), let second = number(2, after: ":", in: 0...60)
        else { return nil }
        // Years begin in March here, so that a leap day is the last of its year.
        let (years, months) = month > 2 ? (year, month - 3) : (year - 1, month + 9)
        let leapDays: Int64 = years / 4 - years / 100 + years / 400
        let dayOfYear: Int64 = (153 * months + 2) / 5 + day - 1
        let days: Int64 = years * 365 + leapDays + dayOfYear - 719_468
        let clock = Duration.hours(hour) + .minutes(minute) + .seconds(second)
        let time = days.converted(from: .days, to: .milliseconds) + clock.wholeMilliseconds
        rest = rest.drop(while: ".0123456789".utf8.contains)
        if rest.elementsEqual("Z".utf8) { return time }
        let isBehind = rest.first == UInt8(ascii: "-")
        guard let hours = number(2, after: "+-", in: 0...23), let minutes = number(2, after: ":", in: 0...59),
            rest.isEmpty
        else { return nil }
        let shift = (Duration.hours(hours) + .minutes(minutes)).wholeMilliseconds
        return isBehind ? time + shift : time - shift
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
