import HoldfastAMQPGateway
import HoldfastAMQPMessages
import HoldfastAMQPWire
import HoldfastBroker
import HoldfastBytes
import HoldfastClient
import HoldfastRecords

/// Delivers the outbox (the stored AMQP messages) of one virtual host, as an AMQP client of the cluster.
///
/// Each AMQP transaction holds the messages and a progress message, which goes to a queue reserved for this spool. The
/// cluster commits them as one log entry. It also notes in the progress message which of the messages reached no queue
/// (`Outbox.outcomeHeader`), and how many nodes must have them (`Outbox.copiesHeader`).
final class OutboxSender: Sender {
    /// Limit at which a transaction accepts no further chunk. The cluster allows 10,000 messages and 32 MiB.
    private static let limit = (messages: 3_000, bytes: 4 << 20)
    private static let checkInterval = Duration.seconds(1)
    private static let maximumKnownMethods = 1_000

    private let virtualHost: ByteString
    private let host: any ForwarderHost
    private let settings: SpoolSettings
    private let file: SpoolFile
    private let session: OutboxSession
    private var name: ByteString = ""
    /// Declarations that this session has already sent. Duplicates are common: many clients declare before each
    /// message.
    private var knownMethods: Set<ByteString> = []
    /// Time of the next check of the connection. The check also serves as a heartbeat.
    private var nextCheck = Instant.zero
    /// Position in the last progress message.
    private var checkpoints: [Checkpoint] = []
    /// Number of nodes that must have the committed messages, if fewer may have them so far; otherwise 0.
    private var neededCopies = 0

    init(_ virtualHost: ByteString, _ host: any ForwarderHost, _ settings: SpoolSettings, _ file: SpoolFile) throws {
        var client = settings.client
        client.virtualHost = virtualHost.description
        client.allowsClearAMQPPassword = true
        // The cluster closes a connection that is silent for two intervals, which lets the next session take over.
        client.amqpHeartbeat = .seconds(5)
        session = try OutboxSession(client, host.clusterNetwork())
        self.virtualHost = virtualHost
        self.host = host
        self.settings = settings
        self.file = file
    }

    var transactionBytes: Int { Self.limit.bytes }

    func reasonToWait(for topic: ByteString) -> String? { nil }

    func lacksCopies(of key: PartitionKey) -> Bool { neededCopies > 0 }

    /// Always nil: the progress message names the needed copies, so a check needs no permission on the other queues.
    var uncheckableTopic: ByteString? { nil }

    func resume(keeping undeleted: [KeptCheckpoint]) { if undeleted.isEmpty { neededCopies = 0 } }

    /// Opens a session, and returns the stored progress. An exclusive queue serves as a lock: the cluster grants it
    /// only after the previous session has ended.
    func open(as name: String) throws -> Progress {
        self.name = ByteString(name)
        knownMethods = []
        guard !settings.client.amqp.isEmpty else {
            throw SpoolError("messages from AMQP clients are waiting; start the spool with --to-amqp", isOutage: false)
        }
        guard let cluster = file.cluster else { throw SpoolError("the spool has not reached --to yet") }
        try session.open(cluster: cluster)
        do {
            try session.call(.queueDeclare(name: ByteString(name + ".lock"), options: .exclusive))
            let arguments: FieldTable = ["x-max-length": .int32(1), "x-delivery-limit": .int32(-1)]
            try session.call(.queueDeclare(name: self.name, options: .durable, arguments: arguments))
            try session.call(.txSelect)
            return try readProgress()
        } catch let closed as OutboxSession.ChannelClosedError {
            let isLocked = closed.code == ReplyCode.resourceLocked.rawValue
            throw SpoolError("opening the queue with the spool's progress: \(closed.text)", isOutage: isLocked)
        }
    }

    private func readProgress() throws -> Progress {
        // Use the last message: the queue drops an old progress message only shortly after the next one arrives.
        var body = ByteSlice.empty
        var properties = MessageProperties()
        while case let got = try session.call(.get(queue: name, noAck: false)), case .getOk = got.method {
            body = got.body
            properties = try MessageProperties(got.properties)
        }
        try session.call(.recover(requeue: true))
        checkpoints = Checkpoint.decode(body) ?? []
        neededCopies = Outbox.neededCopies(in: properties)
        return Progress(checkpoints: body, isUnrouted: Outbox.outcome(in: properties))
    }

    /// Commits the open transaction with a progress message. Returns the messages that came back as `basic.return`,
    /// except for the progress message. `times` has the time at which the spool stored each message of the transaction.
    private func commit(_ reached: [Checkpoint], times: [Int64] = []) throws -> [QueueMessage] {
        var properties = MessageProperties()
        properties.headers = [Outbox.outcomeHeader: .void, Outbox.copiesHeader: .int64(Int64(neededCopies))]
        properties.headers?[Outbox.timesHeader] = Outbox.value(ofTimes: times)
        let progress = QueueMessage(
            exchange: "", routingKey: name, properties: properties.encode(), body: Checkpoint.encode(reached))
        session.publish(progress, isMandatory: true)
        try session.call(.txCommit)
        var returns = session.takeReturns()
        neededCopies = 0
        guard returns.last == progress else { return returns }
        returns.removeLast()
        // A channel error must not look like a refusal of the transaction, which is committed.
        do { _ = try readProgress() } catch { throw SpoolError("reading the spool's progress: \(error)") }
        return returns
    }

    func prepare(for work: Work) throws {
        let now = host.now
        guard work.partitions.isEmpty, now >= nextCheck else { return }
        nextCheck = now + Self.checkInterval
        guard neededCopies > 0 else {
            try session.call(.txCommit)
            return
        }
        // Check the copies by committing a transaction with only a progress message. A node that has it has all earlier
        // transactions, too.
        for position in checkpoints.indices { checkpoints[position].start = checkpoints[position].end }
        _ = try commit(checkpoints)
    }

    func send(_ batches: inout [DeliveryBatch]) throws {
        guard var batch = batches.first, !batch.chunks.isEmpty else { return }
        var messages = 0
        var bytes = 0
        var count = 0
        do {
            var mandatory: [(record: Record, message: QueueMessage)] = []
            var times: [Int64] = []
            while count < batch.chunks.count, messages < Self.limit.messages, bytes < Self.limit.bytes {
                let chunk = batch.chunks[count]
                count += 1
                let records = try records(of: chunk)
                // The cluster routes messages at the commit. So earlier messages must be committed before a new
                // declaration is sent, which could change their routes.
                if records.count > 1, records.contains(where: isNewMethod) {
                    count -= 1
                    batch.chunks.replaceSubrange(count...count, with: try chunk.split(from: 0, limit: .max))
                    continue
                }
                if messages > 0, records.contains(where: isNewMethod) {
                    count -= 1
                    break
                }
                for record in records {
                    guard let (message, kind) = try pass(record) else { continue }
                    messages = messages + 1
                    bytes = bytes + message.body.count + message.properties.count
                    times.append(record.timestamp)
                    if kind == .mandatory { mandatory.append((record, message)) }
                }
            }
            batch.acceptedCount = count
            var candidates = mandatory[...]
            for returned in try commit(Checkpoint.list([batch]), times: times) {
                candidates = candidates.drop { $0.message != returned }
                // An error loses nothing here: the progress message tells the next session what was unroutable.
                guard let found = candidates.popFirst() else { throw SpoolError("a returned message is unknown") }
                batch.returned.append(found.record)
            }
        } catch let closed as OutboxSession.ChannelClosedError {
            batch.acceptedCount = 0
            batch.refusal = .one(among: count, reason: closed.text)
            try session.openChannel()
            try session.call(.txSelect)
        }
        batches[0] = batch
    }

    /// Decodes a chunk. If that fails, which only a Kafka client's batch can cause, closes the channel and throws.
    private func records(of chunk: Chunk) throws -> [Record] {
        do { return try chunk.records() } catch { throw try session.closeChannel(because: "\(error)") }
    }

    private func isNewMethod(_ record: Record) -> Bool {
        record.kind == .method && !knownMethods.contains(ByteString(record.value ?? .empty))
    }

    /// Sends one outbox record to the cluster. Returns the message if the record is a publish; nil for a declaration.
    private func pass(_ record: Record) throws -> (QueueMessage, Outbox.Kind)? {
        let message = QueueMessage.read(record, of: Outbox.name(of: virtualHost).name).0
        let kind = record.kind
        // Refuse oversized properties, which only a Kafka client can write: the cluster would close the connection.
        if let kind, kind != .method, message.properties.count <= QueueMessage.maximumPropertyBytes {
            session.publish(message, isMandatory: kind == .mandatory)
            return (message, kind)
        }
        guard kind == .method, case .success(let method) = Result(catching: { try AMQPMethod(message.body) }),
            Outbox.keeps(method)
        else { throw try session.closeChannel(because: "the record was not written by an AMQP client") }
        try session.call(method)
        if knownMethods.count == Self.maximumKnownMethods { knownMethods = [] }
        knownMethods.insert(ByteString(message.body))
        return nil
    }
}

extension Record {
    /// Kind of a record in an outbox; nil if no AMQP client has written it.
    var kind: Outbox.Kind? { key.flatMap { Outbox.Kind(named: ByteString($0)) } }
}
