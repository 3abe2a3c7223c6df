import HoldfastBroker
import HoldfastBytes
import HoldfastQueues
import HoldfastRecords

/// Call that takes messages. A repeated call has the same token, and gets the same messages.
struct TakeCall: ClientCall {
    typealias Response = [TakenMessages]
    static let id: CallID = 40
    static let level = ClusterLevel.first

    let request: TakeRequest
}

extension TakeCall {
    func encode(into writer: inout ByteWriter) {
        guard request.sources.count == 1, let time = request.invisibleTime else { fatalError("TakeCall: \(request)") }
        writer.write(request.sources[0].topic, request.sources[0].partitions?.sorted())
        writer.write(request.group, request.token, time, request.waitMilliseconds, request.isOrdered)
        writer.write(UInt32(clamping: request.maximumCount), UInt32(clamping: request.maximumBytes))
        writer.write(request.wantsRetries, request.acceptsForeignRetries, request.isConcurrent, request.filter != nil)
        if let filter = request.filter { writer.write(filter.language.rawValue, filter.expression) }
    }

    init(from reader: inout ByteReader) throws(DecodeError) {
        let topic = try reader.uint32()
        let partitions = try [UInt32]?(from: &reader)
        var request = TakeRequest(
            group: try reader.read(), sources: [.init(topic: topic, partitions: partitions.map(Set.init))],
            token: try reader.read(), invisibleTime: try reader.int64())
        request.waitMilliseconds = try reader.read()
        request.isOrdered = try reader.read()
        request.maximumCount = min(Int(try reader.uint32()), SubscriptionOperations.maximumMessages)
        request.maximumBytes = Int(try reader.uint32())
        request.wantsRetries = try reader.read()
        request.acceptsForeignRetries = try reader.read()
        request.isConcurrent = try reader.read()
        if try reader.read() as Bool {
            let code: UInt8 = try reader.read()
            let expression: ByteString = try reader.read()
            guard let language = MessageFilter.Language(rawValue: code),
                case .success(let filter) = Result(catching: { try MessageFilter(language, expression) })
            else { throw .badValue("filter", Int64(code)) }
            request.filter = filter
        }
        self.request = request
    }
}

/// Call that makes a missing subscription for `SubscriptionOperations.subscribeAtOldest`.
struct SubscribeAtOldestCall: ClientCall {
    typealias Response = EmptyResponse
    static let id: CallID = 60
    static let level = ClusterLevel.first

    let group: ByteString
    let topic: UInt32
}

extension SubscribeAtOldestCall {
    func encode(into writer: inout ByteWriter) { writer.write(group, topic) }

    init(from reader: inout ByteReader) throws(DecodeError) {
        group = try reader.read()
        topic = try reader.read()
    }
}

struct CancelTakeCall: LeaderCall {
    typealias Response = EmptyResponse
    static let id: CallID = 41
    static let level = ClusterLevel.first

    let group: ByteString
    let token: UInt64
}

extension CancelTakeCall {
    func encode(into writer: inout ByteWriter) { writer.write(group, token) }

    init(from reader: inout ByteReader) throws(DecodeError) {
        group = try reader.read()
        token = try reader.read()
    }
}

struct SettleCall: ClientCall {
    typealias Response = [Bool]
    static let id: CallID = 42
    static let level = ClusterLevel.first

    let receipts: [TakeReceipt]
    let group: ByteString
    let topic: UInt32
    let type: AckType
    let milliseconds: Int64
}

extension SettleCall {
    func encode(into writer: inout ByteWriter) { writer.write(receipts, group, topic, type, milliseconds) }

    init(from reader: inout ByteReader) throws(DecodeError) {
        receipts = try reader.read()
        group = try reader.read()
        topic = try reader.read()
        type = try reader.read()
        milliseconds = try reader.read()
    }
}
