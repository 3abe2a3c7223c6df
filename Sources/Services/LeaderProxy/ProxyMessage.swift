import HoldfastBroker
import HoldfastBytes
import HoldfastOperations
import HoldfastQueueSessions

/// Identity of a batch that a `PartitionWriter` has numbered. No two batches have the same identity.
struct BatchID: Equatable {
    let key: PartitionKey
    let producer: ProducerIdentity
    let sequence: Int32
    let recordCount: Int32
}

/// A user with records in a batch, and the credential that it has logged in with.
struct Login: Equatable {
    let user: ByteString
    let credential: CredentialVersion
}

/// Outcome of one batch, as the leader reports it.
enum BatchOutcome: Equatable {
    case stored(AppendedRecords)
    /// The batch is not stored, and never will be. The error is nil if the batch was only lost on its way.
    case notStored(OperationError?)
    /// Like `notStored`, because the batch has a half message whose owner has used up its quota.
    case exceedsQuota(owner: Principal)
    /// The batch is in the log, but must not be acknowledged.
    case unconfirmed(OperationError)
}

/// State that both ends of a `ProxyPipe` send regularly.
struct ProxyStatus: Equatable {
    let appliedIndex: UInt64
    /// See `Broker.accessIndex`.
    let accessIndex: UInt64
    /// Whether the sender's clients wait for new records.
    let hasWaitingReaders: Bool
    /// Reading of the sender's monotonic clock.
    let time: Instant
}

/// Message on a `ProxyPipe`. Layout: the level (`ByteWriter.beginMessage`), kind u8, then the fields in declaration
/// order. A payload takes the rest.
/// A `deadline` is a time of the leader's monotonic clock, from which on the leader must not begin the request.
enum ProxyMessage: Equatable {
    /// Maximum size of a batch, a call or a response, in bytes.
    static let maximumPayloadBytes = SessionMessage.maximumBytes

    case append(BatchID, deadline: Instant, [Login], payload: ByteSlice)
    /// Requests the outcome of a batch that was sent on an earlier connection.
    case find(BatchID)
    case outcome(BatchID, BatchOutcome)
    case call(number: UInt64, CallID, deadline: Instant, payload: ProxyPayload)
    case response(number: UInt64, payload: ProxyPayload)
    case failure(number: UInt64, OperationError)
    case notification(CallID, payload: ProxyPayload)
    case status(ProxyStatus)
    case session(SessionMessage)

    var payload: ByteSlice? {
        switch self {
        case .append(_, _, _, let bytes): bytes
        case .call(_, _, _, let payload), .response(_, let payload), .notification(_, let payload): payload.bytes
        case .find, .outcome, .failure, .status, .session: nil
        }
    }

    /// Lowest cluster level at which the message may be sent. A call or a notification also has a level of its own.
    var level: ClusterLevel {
        switch self {
        case .session(let message): message.level
        case .append, .find, .outcome(_, .stored), .outcome(_, .notStored), .outcome(_, .exceedsQuota),
            .outcome(_, .unconfirmed), .call, .response, .failure, .notification, .status:
            .first
        }
    }

    /// Approximate size in bytes, for flow control.
    var size: Int {
        if case .session(let message) = self { Self.size(of: message) } else { 64 + (payload?.count ?? 0) }
    }

    static func size(of message: SessionMessage) -> Int {
        switch message {
        case .commands(_, _, let size), .events(_, _, let size): 64 + size
        case .allAttached: 64
        }
    }
}

extension ProxyMessage {
    private enum Kind: UInt8, BinaryCodable {
        case append = 1
        case find, stored, notStored, unconfirmed, call, response, failure, notification, status, exceedsQuota
        case commands, events, allAttached
    }

    /// Encodes everything but the payload.
    func encodeHead(into writer: inout ByteWriter) {
        switch self {
        case .append(let id, let deadline, let logins, _): writer.write(Kind.append, id, deadline, logins)
        case .find(let id): writer.write(Kind.find, id)
        case .outcome(let id, .stored(let records)):
            writer.write(Kind.stored, id, records.baseOffset, records.logAppendTime, records.logStartOffset)
        case .outcome(let id, .notStored(let error)): writer.write(Kind.notStored, id, error)
        case .outcome(let id, .exceedsQuota(let owner)): writer.write(Kind.exceedsQuota, id, owner)
        case .outcome(let id, .unconfirmed(let error)): writer.write(Kind.unconfirmed, id, error)
        case .call(let number, let id, let deadline, let payload):
            writer.write(Kind.call, number, id, deadline)
            writer.write(payload.level, since: .second)
        case .response(let number, let payload):
            writer.write(Kind.response, number)
            writer.write(payload.level, since: .second)
        case .failure(let number, let error): writer.write(Kind.failure, number, error)
        case .notification(let id, let payload):
            writer.write(Kind.notification, id)
            writer.write(payload.level, since: .second)
        case .session(.commands(let client, let commands, let size)):
            writer.reserve(size)
            writer.write(Kind.commands, client, commands)
        case .session(.events(let client, let events, let size)):
            writer.reserve(size)
            writer.write(Kind.events, client, events)
        case .session(.allAttached): writer.write(Kind.allAttached)
        case .status(let status):
            writer.write(Kind.status, status.appliedIndex, status.accessIndex, status.hasWaitingReaders, status.time)
        }
    }

    init(decoding frame: ByteSlice) throws(DecodeError) {
        var reader = try ByteReader(message: frame)
        func rest() throws(DecodeError) -> ByteSlice { try reader.bytes(reader.remaining) }
        func payload() throws(DecodeError) -> ProxyPayload {
            let level = try reader.read(since: .second, else: ClusterLevel.first)
            return ProxyPayload(bytes: try rest(), level: level)
        }
        switch try Kind(from: &reader) {
        case .append:
            self = .append(try reader.read(), deadline: try reader.read(), try reader.read(), payload: try rest())
        case .find: self = .find(try reader.read())
        case .stored:
            let id: BatchID = try reader.read()
            let records = AppendedRecords(
                baseOffset: try reader.read(), logAppendTime: try reader.read(), logStartOffset: try reader.read(),
                isDuplicate: false)
            self = .outcome(id, .stored(records))
        case .notStored: self = .outcome(try reader.read(), .notStored(try OperationError?(from: &reader)))
        case .exceedsQuota: self = .outcome(try reader.read(), .exceedsQuota(owner: try reader.read()))
        case .unconfirmed: self = .outcome(try reader.read(), .unconfirmed(try reader.read()))
        case .call:
            self = .call(
                number: try reader.read(), try reader.uint16(), deadline: try reader.read(), payload: try payload())
        case .response: self = .response(number: try reader.read(), payload: try payload())
        case .failure: self = .failure(number: try reader.read(), try reader.read())
        case .notification: self = .notification(try reader.uint16(), payload: try payload())
        case .commands: self = .session(.commands(try reader.read(), try reader.read(), size: frame.count))
        case .events: self = .session(.events(try reader.read(), try reader.read(), size: frame.count))
        case .allAttached: self = .session(.allAttached)
        case .status:
            self = .status(
                ProxyStatus(
                    appliedIndex: try reader.read(), accessIndex: try reader.read(),
                    hasWaitingReaders: try reader.read(), time: try reader.read()))
        }
    }
}

extension Instant: BinaryCodable {
    package func encode(into writer: inout ByteWriter) { writer.int64(sinceStart.wholeNanoseconds) }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        self.init(sinceStart: .nanoseconds(try reader.int64()))
    }
}

extension Login: BinaryCodable {
    func encode(into writer: inout ByteWriter) { writer.write(user, credential) }

    init(from reader: inout ByteReader) throws(DecodeError) {
        user = try reader.read()
        credential = try reader.read()
    }
}

extension BatchID: BinaryCodable {
    func encode(into writer: inout ByteWriter) { writer.write(key, producer.id, producer.epoch, sequence, recordCount) }

    init(from reader: inout ByteReader) throws(DecodeError) {
        key = try reader.read()
        producer = ProducerIdentity(id: try reader.read(), epoch: try reader.read())
        sequence = try reader.read()
        recordCount = try reader.read()
    }
}
