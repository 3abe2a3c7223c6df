import HoldfastKafkaWire

/// The error of every call of this library.
public struct HoldfastError: Error, Equatable, Sendable, CustomStringConvertible {
    /// Kind of an error. Later versions may add kinds.
    public struct Code: Hashable, Sendable, CustomStringConvertible {
        /// Name of the code, such as "timedOut".
        public let description: String

        init(_ name: String) { description = name }

        /// A broker refused the request for a reason that has no code of its own.
        public static let refused = Code("refused")
        /// The user or the password is wrong, or the port does not take this SASL mechanism.
        public static let authenticationFailed = Code("authenticationFailed")
        /// The user lacks a permission.
        public static let notAuthorized = Code("notAuthorized")
        /// The topic, group, queue, exchange or user does not exist.
        public static let notFound = Code("notFound")
        /// A topic with this name exists already.
        public static let alreadyExists = Code("alreadyExists")
        /// Another client has taken over the transactional id or the partitions.
        public static let fenced = Code("fenced")
        /// A published message has reached no queue.
        public static let unroutable = Code("unroutable")
        /// The connection of a delivery has ended, so its queue delivers the message again.
        public static let deliveryLost = Code("deliveryLost")
        /// The call did not succeed in time. The description names the last cause.
        public static let timedOut = Code("timedOut")
        /// No connection could be opened.
        public static let unreachable = Code("unreachable")
        /// The connection failed before the response arrived.
        public static let connectionLost = Code("connectionLost")
        /// The broker did not prove its identity, by its certificate or in a SCRAM login.
        public static let untrusted = Code("untrusted")
        /// The TLS handshake failed, or only one side uses TLS.
        public static let tlsMismatch = Code("tlsMismatch")
        /// A broker sent damaged data.
        public static let malformed = Code("malformed")
        /// The client or the broker lacks something, such as a protocol version or a codec.
        public static let unsupported = Code("unsupported")
        /// An argument or a setting is wrong, or a file that the settings name cannot be used.
        public static let invalidArgument = Code("invalidArgument")
        /// The task was cancelled.
        public static let cancelled = Code("cancelled")
        /// The client is shutting down, or has done so.
        public static let shutDown = Code("shutDown")
    }

    /// Kind of the error. Compare this, and not `description`.
    public package(set) var code: Code
    /// Text for people. It may change between versions.
    public package(set) var description: String
    /// Whether the same call can succeed later.
    public package(set) var isRetriable: Bool
    /// Whether the message may be stored, or the change made, in spite of the error.
    public package(set) var mayBeStored: Bool
    package var kafkaCode = KafkaErrorCode.none

    /// Name of Kafka's error, such as `MESSAGE_TOO_LARGE`; nil if no broker has returned one.
    public var kafkaErrorName: String? { kafkaCode.isError ? kafkaCode.name : nil }

    /// Makes an error, for example to test an application's error handling.
    public init(_ code: Code, _ description: String, isRetriable: Bool = false, mayBeStored: Bool = false) {
        self.code = code
        self.description = description
        self.isRetriable = isRetriable
        self.mayBeStored = mayBeStored
    }

    /// Converts a broker's error. `subject` begins the description, for example "topic 'orders'".
    package init(kafka: KafkaErrorCode, _ subject: String, _ message: String? = nil, isRetriable: Bool? = nil) {
        let code: Code =
            switch kafka {
            case .saslAuthenticationFailed, .illegalSaslState, .unsupportedSaslMechanism: .authenticationFailed
            case .unknownTopicOrPartition, .unknownTopicId, .groupIdNotFound, .resourceNotFound: .notFound
            case .topicAlreadyExists: .alreadyExists
            case .producerFenced, .invalidProducerEpoch, .invalidProducerIdMapping, .fencedMemberEpoch: .fenced
            default: kafka.name.hasSuffix("AUTHORIZATION_FAILED") ? .notAuthorized : .refused
            }
        // Many brokers' messages begin with the subject already.
        let detail = message.map { $0.isEmpty ? subject : $0.hasPrefix(subject) ? $0 : "\(subject): \($0)" } ?? subject
        let uncertain: [KafkaErrorCode] = [
            .requestTimedOut, .notLeaderOrFollower, .notCoordinator, .coordinatorNotAvailable, .unknownServerError,
        ]
        self.init(
            code, "\(detail) (\(kafka.name))", isRetriable: isRetriable ?? kafka.isRetriable,
            mayBeStored: uncertain.contains(kafka))
        kafkaCode = kafka
    }

    package static func unreachable(_ reason: String) -> Self { Self(.unreachable, reason, isRetriable: true) }
    package static func lost(_ reason: String) -> Self { Self(.connectionLost, reason, isRetriable: true) }
    package static func temporary(_ reason: String) -> Self { Self(.refused, reason, isRetriable: true) }
    package static func malformed(_ reason: String) -> Self { Self(.malformed, "malformed response: \(reason)") }
    package static let shutDown = Self(.shutDown, "the client is shut down")
    package static let cancelled = Self(.cancelled, "the task was cancelled")

    package static func timedOut(_ operation: String, cause: HoldfastError?) -> Self {
        Self(.timedOut, "\(operation) timed out: \(cause?.description ?? "no response")", isRetriable: true)
    }

    static func noBroker(cause: HoldfastError) -> Self { unreachable("no broker can be reached: \(cause)") }

    static func unknownTopic(_ name: String, isRetriable: Bool = false) -> Self {
        Self(kafka: .unknownTopicOrPartition, "there is no topic '\(name)'", isRetriable: isRetriable)
    }

    package func with(mayBeStored: Bool) -> Self {
        var copy = self
        copy.mayBeStored = mayBeStored
        return copy
    }
}

extension KafkaErrorCode {
    /// Throws unless this code means success.
    package func check(_ subject: @autoclosure () -> String, _ message: String? = nil) throws(HoldfastError) {
        if isError { throw HoldfastError(kafka: self, subject(), message) }
    }
}

extension Optional {
    /// Unwraps a part of a response that the broker must send.
    package func required(_ subject: String) throws(HoldfastError) -> Wrapped {
        guard let self else { throw .malformed("no outcome for \(subject)") }
        return self
    }
}

/// Receives the result of a state machine's operation, once, on the client's thread.
package typealias Completion<Value> = (Result<Value, HoldfastError>) -> Void
