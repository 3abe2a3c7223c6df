import HoldfastAccess
import HoldfastBroker
import HoldfastBytes
import HoldfastLeaderProxy
import HoldfastRocketMQWire

/// Call that passes a tool's request on to one consumer. If it is repeated, the consumer gets the request again.
struct AskConsumerCall: ClientCall {
    typealias Response = ConsumerAnswer
    static let id: CallID = 150
    static let level = ClusterLevel.first

    enum Kind: UInt8, BinaryCodable {
        case state
        /// The state, and the stacks of all threads of the consumer's process.
        case stateWithStacks
        /// The consumer handles `message`.
        case consume

        /// The permission on the group that the tool needs.
        var permission: AclOperation { self == .state ? .describe : .read }
    }

    let kind: Kind
    let group: ByteString
    let clientID: ByteString
    /// Stored name of the message's topic; empty unless the kind is `consume`.
    var topic: ByteString = ""
    var message = ByteSlice.empty
}

extension AskConsumerCall {
    func encode(into writer: inout ByteWriter) { writer.write(kind, group, clientID, topic, message) }

    init(from reader: inout ByteReader) throws(DecodeError) {
        self.init(
            kind: try reader.read(), group: try reader.read(), clientID: try reader.read(), topic: try reader.read(),
            message: try reader.read())
    }
}

/// A consumer's response, or the reason why there is none.
struct ConsumerAnswer: BinaryCodable {
    let code: ResponseCode
    /// Body of a success, or remark of a failure.
    let content: ByteSlice
}

extension ConsumerAnswer {
    init(_ code: ResponseCode, remark: String) { self.init(code: code, content: ByteSlice(utf8: remark)) }

    func encode(into writer: inout ByteWriter) { writer.write(code.rawValue, content) }

    init(from reader: inout ByteReader) throws(DecodeError) {
        self.init(code: ResponseCode(rawValue: try reader.read()) ?? .systemError, content: try reader.read())
    }
}

/// Identity of a relayed request. The term keeps a late answer from reaching another tool at the next leader.
struct RelayTicket: Hashable, Comparable, BinaryCodable {
    let term: UInt64
    let number: UInt64

    static func < (left: Self, right: Self) -> Bool { (left.term, left.number) < (right.term, right.number) }
}

extension RelayTicket {
    func encode(into writer: inout ByteWriter) { writer.write(term, number) }

    init(from reader: inout ByteReader) throws(DecodeError) {
        self.init(term: try reader.read(), number: try reader.read())
    }
}

/// Notification that brings a request to the consumer's node.
struct AskConsumerNotification: LeaderNotification {
    static let id: CallID = 151
    static let level = ClusterLevel.first

    let ticket: RelayTicket
    let call: AskConsumerCall
}

extension AskConsumerNotification {
    func encode(into writer: inout ByteWriter) { writer.write(ticket, call) }

    init(from reader: inout ByteReader) throws(DecodeError) {
        self.init(ticket: try reader.read(), call: try reader.read())
    }
}

/// Call that brings a consumer's answer to the leader.
struct ConsumerAnswerCall: LeaderCall {
    typealias Response = EmptyResponse
    static let id: CallID = 152
    static let level = ClusterLevel.first

    let ticket: RelayTicket
    let answer: ConsumerAnswer
}

extension ConsumerAnswerCall {
    func encode(into writer: inout ByteWriter) { writer.write(ticket, answer) }

    init(from reader: inout ByteReader) throws(DecodeError) {
        self.init(ticket: try reader.read(), answer: try reader.read())
    }
}
