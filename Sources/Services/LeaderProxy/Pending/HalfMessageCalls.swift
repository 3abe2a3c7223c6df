import HoldfastBroker
import HoldfastBytes
import HoldfastQueues
import HoldfastRecords

/// Call that ends a half message. A retried call finds no open message, and changes nothing.
struct EndHalfMessageCall: ClientCall {
    typealias Response = HalfMessageOutcome
    static let id: CallID = 21
    static let level = ClusterLevel.first

    /// Its `owner` and `allowedTopics` are not sent. The leader takes them from the client's permissions.
    let end: HalfMessageEnd
}

extension EndHalfMessageCall {
    func encode(into writer: inout ByteWriter) {
        writer.write(end.offset, end.decision, end.isParked, end.producerGroup, end.transactionID, end.topic)
    }

    init(from reader: inout ByteReader) throws(DecodeError) {
        var end = HalfMessageEnd(offset: try reader.read(), try reader.read())
        end.isParked = try reader.read()
        end.producerGroup = try reader.read()
        end.transactionID = try reader.read()
        end.topic = try reader.read()
        self.end = end
    }
}

/// Call that tells the leader all producer groups of a node's clients.
struct ProducerGroupsCall: LeaderCall {
    typealias Response = EmptyResponse
    static let id: CallID = 22
    static let level = ClusterLevel.first

    let groups: [ProducerGroup]

    init(groups: [ProducerGroup]) { self.groups = groups }
    init(from reader: inout ByteReader) throws(DecodeError) { groups = try reader.read() }
    func encode(into writer: inout ByteWriter) { writer.write(groups) }
}

/// Call that tells the leader of a check for which the node has found no producer.
struct UndeliveredCheckCall: LeaderCall {
    typealias Response = EmptyResponse
    static let id: CallID = 24
    static let level = ClusterLevel.first

    let offset: Int64

    init(offset: Int64) { self.offset = offset }
    init(from reader: inout ByteReader) throws(DecodeError) { offset = try reader.read() }
    func encode(into writer: inout ByteWriter) { writer.write(offset) }
}

/// Notification that passes a check on to a node with a producer of its group.
struct CheckNotification: LeaderNotification {
    static let id: CallID = 23
    static let level = ClusterLevel.first

    let check: HalfMessageCheck
}

extension CheckNotification {
    func encode(into writer: inout ByteWriter) {
        let record = check.record
        writer.write(check.position.key, check.position.offset, record.timestamp, record.key, record.value)
        writer.write(UInt32(record.headers.count))
        for header in record.headers { writer.write(header.name, header.value) }
        writer.write(check.target, check.producerGroup, check.transactionID, check.count)
    }

    init(from reader: inout ByteReader) throws(DecodeError) {
        let position = PendingPosition(key: try reader.read(), offset: try reader.read())
        var record = Record(
            offset: position.offset, timestamp: try reader.read(), key: try reader.read(), value: try reader.read(),
            headers: [])
        for _ in 0..<(try reader.uint32()) {
            record.headers.append(RecordHeader(name: try reader.read(), value: try reader.read()))
        }
        check = HalfMessageCheck(
            position: position, target: try reader.read(), producerGroup: try reader.read(),
            transactionID: try reader.read(), count: try reader.read(), record: record)
    }
}
