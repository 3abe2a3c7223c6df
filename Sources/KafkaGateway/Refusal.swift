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

    /// Reason why a command was not applied, or why its result is unknown; nil if it was applied.
    init?(_ outcome: CommandBatch.Outcome) {
        switch outcome {
        case .applied(.refused(let error)): self.init(error)
        case .applied: return nil
        case .notLeading: self = .notController
        case .timedOut: self.init(.requestTimedOut, "not committed in time; it may still take effect")
        }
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

extension Refusal {
    /// Refusal for a topic that does not exist. Only then is its name checked: a queue's may break Kafka's rules.
    static func missingTopic(_ name: String) -> Refusal {
        TopicName.fault(of: name).map { Refusal(.invalidTopicName(name, $0)) } ?? .unknownTopic
    }
}
