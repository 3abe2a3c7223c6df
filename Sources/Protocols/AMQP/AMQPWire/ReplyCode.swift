import HoldfastBytes

/// Code in `connection.close`, `channel.close` and `basic.return`.
package enum ReplyCode: UInt16, Sendable {
    case success = 200
    case noRoute = 312
    case connectionForced = 320
    case accessRefused = 403
    case notFound = 404
    case resourceLocked = 405
    case preconditionFailed = 406
    case frameError = 501
    case syntaxError = 502
    case commandInvalid = 503
    case channelError = 504
    case unexpectedFrame = 505
    case resourceError = 506
    case notAllowed = 530
    case notImplemented = 540

    /// Name in the specification. RabbitMQ begins each reply text with it, and some clients look for it there.
    package var name: String {
        switch self {
        case .success: "REPLY_SUCCESS"
        case .noRoute: "NO_ROUTE"
        case .connectionForced: "CONNECTION_FORCED"
        case .accessRefused: "ACCESS_REFUSED"
        case .notFound: "NOT_FOUND"
        case .resourceLocked: "RESOURCE_LOCKED"
        case .preconditionFailed: "PRECONDITION_FAILED"
        case .frameError: "FRAME_ERROR"
        case .syntaxError: "SYNTAX_ERROR"
        case .commandInvalid: "COMMAND_INVALID"
        case .channelError: "CHANNEL_ERROR"
        case .unexpectedFrame: "UNEXPECTED_FRAME"
        case .resourceError: "RESOURCE_ERROR"
        case .notAllowed: "NOT_ALLOWED"
        case .notImplemented: "NOT_IMPLEMENTED"
        }
    }

    /// Whether an error with this code closes only its channel, and not the connection.
    package var isSoft: Bool { (400..<500).contains(rawValue) }
}

/// Reason to close a channel or a connection.
package struct AMQPError: Error, Equatable, Sendable, CustomStringConvertible {
    package let code: ReplyCode
    package let text: String
    /// Whether the cause is a missing feature or a limit of this broker, so that the client may work with another.
    package let isUnsupported: Bool

    package init(_ code: ReplyCode, _ text: String, isUnsupported: Bool = false) {
        self.code = code
        self.text = text
        self.isUnsupported = isUnsupported
    }

    package var description: String { "\(code.name) - \(text)" }
}

/// Fields of `connection.close` and `channel.close`.
package struct CloseReply: Equatable, Sendable {
    package var code: UInt16
    package var text: ByteString
    /// `AMQPMethod.id` of the method that failed; 0 if none did.
    package var method: UInt32

    package init(code: UInt16 = ReplyCode.success.rawValue, text: ByteString = "", method: UInt32 = 0) {
        self.code = code
        self.text = text
        self.method = method
    }

    /// Creates the fields for an error. A text above 255 bytes is shortened at a character boundary, because clients
    /// fail on invalid UTF-8.
    package init(_ error: AMQPError, method: UInt32) {
        var bytes = Array(error.description.utf8)
        if bytes.count > 255 {
            var end = 252
            while UTF8.isContinuation(bytes[end]) { end -= 1 }
            bytes.replaceSubrange(end..., with: "...".utf8)
        }
        self.init(code: error.code.rawValue, text: ByteString(bytes), method: method)
    }
}
