import HoldfastBroker
import HoldfastGatewayCore
import HoldfastKafkaWire

/// Error code and message for one item of an administrative request.
struct Refusal: Error {
    let code: KafkaErrorCode
    let message: String

    init(_ code: KafkaErrorCode, _ message: String) {
        self.code = code
        self.message = message
    }

    init(_ error: BrokerError) { self.init(KafkaErrorCode(error), error.description) }

    init(_ error: OperationError) {
        switch error {
        case .refused(let error): self.init(error)
        case .unknownTopic: self = .unknownTopic
        case .reservedTopic(let reason): self.init(KafkaErrorCode(error), reason)
        case .notLeader: self = .notController
        case .timedOut: self.init(.requestTimedOut, "not committed in time; it may still take effect")
        case .emptyGroupName, .writesBlocked, .notEnoughReplicas, .notEnoughReplicasAfterAppend, .unreadable:
            self.init(KafkaErrorCode(error), KafkaErrorCode(error).name)
        }
    }

    /// Error of a command; nil if it was applied.
    init?(_ outcome: CommandBatch.Outcome) {
        guard let error = OperationError(outcome) else { return nil }
        self.init(error)
    }

    /// Runs an operation of the hub, and translates its error.
    static func translating<Value>(_ operation: () throws(OperationError) -> Value) throws(Refusal) -> Value {
        do { return try operation() } catch { throw Refusal(error) }
    }

    static let notController = Refusal(.notController, "no leader can take the request now; try again")
    static let unanswered = Refusal(
        .requestTimedOut, "forwarded to the leader, which has not answered; it may still take effect")
    static let repeatedTopic = Refusal(.invalidRequest, "the request names this topic twice")
    static let repeatedResource = Refusal(.invalidRequest, "the request names this resource twice")
    static let tooManyItems = Refusal(.policyViolation, "too many items in one request; split it")
    static let unknownPartition = Refusal(.unknownPartition)
    static let unknownTopic = Refusal(.unknownTopicOrPartition, "this node knows no topic of that name")
}
