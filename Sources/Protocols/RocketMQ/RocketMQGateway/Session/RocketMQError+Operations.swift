import HoldfastBroker
import HoldfastOperations
import HoldfastRocketMQWire

extension RocketMQError {
    /// Translates an error of the cluster. Each error that may go away gets code 14, which all clients retry.
    init(_ error: OperationError) {
        switch error {
        case .unknownTopic, .refused(.unknownTopic), .refused(.unknownPartition):
            self.init(.topicNotExist, "the topic does not exist")
        case .refused(.entryFull): self = .unavailable("too many requests are waiting for the leader")
        case .refused(let reason):
            switch reason {
            case .queueFull, .tooMany, .exhausted, .levelTooLow, .originalInTransaction, .shardUnreachable:
                self = .unavailable(reason.description)
            case .messageTooLarge, .headersTooLarge, .keyMissing, .timestampOutOfRange:
                self.init(.messageIllegal, reason.description)
            case .notAllowed, .topicIsFIFO, .recordsAreRedriven, .topicIsImporting:
                self.init(.noPermission, reason.description)
            default: self.init(.systemError, reason.description)
            }
        case .reservedTopic(let reason): self.init(.noPermission, reason)
        case .emptyGroupName: self.init(.systemError, "the group name is empty")
        case .notLeader, .timedOut:
            self = .unavailable("no majority of the nodes confirmed the request in time; it may still take effect")
        case .writesBlocked: self = .unavailable("messages are refused because disks are low on space")
        case .notEnoughReplicas: self = .unavailable("fewer nodes are reachable than min.insync.replicas requires")
        case .notEnoughReplicasAfterAppend:
            self = .unavailable("the message has fewer copies than min.insync.replicas requires")
        case .unreadable: self = .unavailable("the log cannot be read now")
        }
    }

    static func unavailable(_ remark: String) -> RocketMQError { RocketMQError(.serviceNotAvailable, remark) }

    static func illegal(_ remark: String) -> RocketMQError { RocketMQError(.messageIllegal, remark) }

    static func notFIFO(_ topic: RocketMQTopic) -> RocketMQError {
        .illegal(
            "topic \(topic.name) is not a FIFO topic, so its consumers would not keep the order of a message group; "
                + "run `holdfast topic configure \(topic.storedName) holdfast.message.type=fifo`")
    }

    /// Error for a remoting request with the field `ns`. Ignoring the field would mix the messages of namespaces.
    static let unsupportedNamespace = RocketMQError(
        .noPermission, "namespaceV2 is not supported; give the client its namespace with setNamespace",
        isPermanent: true)

    static let noRequestReply = "request-reply is not supported; send the reply as an ordinary message to a topic"
    static let noRecall = "recalling a delayed message is not supported; let the consumer skip it"

    /// Error for a request code that Holdfast does not serve. Tools try such codes, and work without them.
    static func unsupported(code: Int32) -> RocketMQError {
        switch code {
        case 324, 325: RocketMQError(.requestCodeNotSupported, noRequestReply, isPermanent: true)
        case 370: RocketMQError(.requestCodeNotSupported, noRecall, isPermanent: true)
        default: RocketMQError(.requestCodeNotSupported, "request code \(code) is not supported")
        }
    }

    static func unknown(_ topic: RocketMQTopic) -> RocketMQError {
        RocketMQError(.topicNotExist, "topic \(topic.name) does not exist")
    }

    /// Like `unknown`, for a node that has not caught up first. `Responder.fail` then does that.
    static func unknownHere(_ topic: RocketMQTopic) -> RocketMQError {
        var error = unknown(topic)
        error.unverifiedTopic = topic.storedName
        return error
    }
}

extension OperationError {
    /// Whether the client lacks a permission. The leader, or a later check, may refuse what this node has allowed
    /// before.
    var isForbidden: Bool { if case .refused(.notAllowed) = self { true } else { false } }
}
