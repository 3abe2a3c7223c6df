import HoldfastBroker
import HoldfastBytes
import HoldfastRecords

/// Names of the internal queues. The log stores them: never change them.
package enum InternalQueueName {
    package static let open: ByteString = "half"
    static let parked: ByteString = "parked"
}

/// Header of a delayed message or a half message (a RocketMQ transactional message that awaits its commit or rollback).
/// Both wait in internal queues. The envelope names the record's target, and the event that it waits for. It is always
/// the last header, so a client's header of the same name has no effect.
package struct PendingEnvelope: Equatable, Sendable {
    /// The producer of a half message.
    package struct Origin: Equatable, Sendable {
        let producerGroup: ByteString
        let transactionID: ByteString
        /// Node that has received the message. Its producers get the checks first.
        let node: UInt32
        /// Age at which the message is first checked, in milliseconds; nil for the default.
        let firstCheck: Int64?
        /// User who has sent the message.
        let owner: Principal

        package init(
            producerGroup: ByteString, transactionID: ByteString, node: UInt32, firstCheck: Int64?, owner: Principal
        ) {
            self.producerGroup = producerGroup
            self.transactionID = transactionID
            self.node = node
            self.firstCheck = firstCheck
            self.owner = owner
        }
    }

    package enum Event: Equatable, Sendable {
        /// The record has reached this age. `refusals` is the number of times that the target has refused it.
        case age(milliseconds: Int64, refusals: UInt8)
        /// The clocks of a majority have reached this time, in milliseconds since 1970.
        case time(Int64)
        /// The producer ends the half message.
        case end(Origin)
    }

    private static let headerName: ByteString = "hf.wait"

    /// Partition that gets the record. With `exchange`, it is the record's first delay queue, which is never deleted.
    let target: PartitionKey
    var event: Event
    /// Delayed exchange that routes the record.
    var exchange: QueueName?
    /// `VirtualHost.createdAt` for `exchange`. A later virtual host with the same name must not get the record.
    var hostCreatedAt: UInt64 = 0
    /// Queues that were blocked when `exchange` routed the record, by a disk quota or by an open transaction.
    /// The others have their copies.
    var fullQueues: [QueueID] = []
    /// Whether the record must wait if `exchange` has no route.
    var isMandatory = false
    /// Time of the message's first acknowledgement, in milliseconds since 1970; 0 if it is the record's timestamp.
    var acknowledgedAt: Int64 = 0

    package init(target: PartitionKey, _ event: Event) {
        self.target = target
        self.event = event
    }

    /// Takes the envelope from the headers of a stored record; nil if they have no valid one.
    init?(removingFrom headers: inout [RecordHeader]) {
        guard let last = headers.popLast(), last.name == Self.headerName, let value = last.value else { return nil }
        var reader = ByteReader(value)
        do { try self.init(from: &reader) } catch { return nil }
    }

    /// Finds the owner of a half message in its stored headers; nil for any other record.
    package static func owner(in headers: [RecordHeader]) -> Principal? {
        guard headers.last?.name == headerName else { return nil }
        var last = Array(headers.suffix(1))
        guard case .end(let origin) = PendingEnvelope(removingFrom: &last)?.event else { return nil }
        return origin.owner
    }

    package var header: RecordHeader {
        var writer = ByteWriter(capacity: 40)
        encode(into: &writer)
        return RecordHeader(name: Self.headerName, value: writer.finish())
    }

    /// Internal queue in which a new record with this envelope starts. A record with an absolute due time waits there
    /// for at most a second, because `now` may be wrong. The leader then chooses the next delay queue, based on its own
    /// time.
    package func firstQueue(of sender: Principal, now: Int64, _ broker: Broker) -> ByteString {
        switch event {
        case .age(let milliseconds, _): broker.delayQueue(within: milliseconds, of: sender)
        case .time(let due): broker.delayQueue(within: min(max(due, now) - now, 1_000), of: sender)
        case .end: InternalQueueName.open
        }
    }
}

extension PendingEnvelope: BinaryCodable {
    package func encode(into writer: inout ByteWriter) {
        writer.int64(acknowledgedAt)
        switch event {
        case .age(let milliseconds, let refusals):
            writer.write(target, 1 as UInt8, milliseconds, refusals, exchange)
            if exchange != nil { writer.write(fullQueues, hostCreatedAt, isMandatory) }
        case .time(let time): writer.write(target, 2 as UInt8, time)
        case .end(let origin):
            writer.write(target, 3 as UInt8, origin.producerGroup, origin.transactionID, origin.node, origin.firstCheck)
            writer.write(origin.owner)
        }
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        let time = try reader.int64()
        try self.init(eventFrom: &reader)
        acknowledgedAt = time
    }

    private init(eventFrom reader: inout ByteReader) throws(DecodeError) {
        func time() throws(DecodeError) -> Int64 { min(max(try reader.int64(), 0), .max / 2) }
        let target: PartitionKey = try reader.read()
        switch try reader.uint8() {
        case 1:
            self.init(target: target, .age(milliseconds: try time(), refusals: try reader.read()))
            exchange = try QueueName?(from: &reader)
            guard exchange != nil else { return }
            fullQueues = try reader.read()
            hostCreatedAt = try reader.read()
            isMandatory = try reader.read()
        case 2: self.init(target: target, .time(try time()))
        case 3:
            let origin = Origin(
                producerGroup: try reader.read(), transactionID: try reader.read(), node: try reader.read(),
                firstCheck: try reader.read() as Bool ? try time() : nil, owner: try reader.read())
            self.init(target: target, .end(origin))
        case let kind: throw .badValue("kind of pending message", Int64(kind))
        }
    }
}

extension Record {
    /// Upper bound of the record's size in a batch, in bytes.
    var sizeInBatch: Int {
        headers.reduce(36 + (key?.count ?? 0) + (value?.count ?? 0)) {
            $0 + 10 + $1.name.count + ($1.value?.count ?? 0)
        }
    }
}

extension Broker {
    /// Reason why a delayed or half message cannot go to the partition `key`; nil if it can.
    package func refusal(of record: Record, at key: PartitionKey) -> BrokerError? {
        guard Int(key.partition) < partitionCount(ofTopic: key.topic) ?? 0 else { return .unknownPartition }
        let topic = settings(ofTopic: key.topic)
        let size = RecordBatchHeader.size + record.sizeInBatch
        if topic.isQueue { return .topicIsQueue }
        if topic.isImporting { return .topicIsImporting }
        if topic.compacts, record.key == nil { return .keyMissing(at: [0]) }
        return size > topic.maximumMessageBytes ? .messageTooLarge(size: size, limit: topic.maximumMessageBytes) : nil
    }
}
