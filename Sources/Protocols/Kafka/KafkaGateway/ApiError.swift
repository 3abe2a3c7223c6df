import HoldfastBroker
import HoldfastBytes
import HoldfastKafkaWire
import HoldfastOperations

/// Error code and message for one item of an administrative request, like Kafka's class of the same name.
struct ApiError: Error {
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

    /// Runs an operation of `GatewayHub`, and converts its error to an `ApiError`.
    static func translating<Value>(_ operation: () throws(OperationError) -> Value) throws(ApiError) -> Value {
        do { return try operation() } catch { throw ApiError(error) }
    }

    static let notController = ApiError(.notController, "no leader can accept the request now; try again")
    static let unanswered = ApiError(
        .requestTimedOut, "forwarded to the leader, which did not respond; it may still take effect")
    static let repeatedTopic = ApiError(.invalidRequest, "the request names this topic twice")
    static let repeatedResource = ApiError(.invalidRequest, "the request names this resource twice")
    static let tooManyItems = ApiError(.policyViolation, "too many items in one request; split it")
    static let unknownPartition = ApiError(.unknownPartition)
    static let unknownTopic = ApiError(.unknownTopicOrPartition, "this node has no topic with that name")
}

extension KafkaResult {
    /// Makes a result with the fields that `fill` sets. `error` is nil for a success.
    static func with(error: ApiError?, _ fill: (inout Self) -> Void = { _ in }) -> Self {
        var result = with(fill)
        result.errorCode = error?.code ?? .none
        result.errorMessage = error?.message
        return result
    }
}

extension NameKind {
    /// Throws if `name` is too long.
    func check(_ name: ByteString, else code: KafkaErrorCode = .invalidRequest) throws(ApiError) {
        if let refusal = refusal(of: name) { throw ApiError(code, refusal) }
    }
}

extension KafkaPartitionResult {
    init(_ index: Int32, _ error: ApiError?) { self = .with(error: error) { $0.partitionIndex = index } }
}

extension KafkaNamedResult {
    init(_ name: ByteString, _ error: ApiError?) { self = .with(error: error) { $0.name = name } }
}
