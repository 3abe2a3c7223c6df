import HoldfastBroker
import HoldfastBytes
import HoldfastNode
import HoldfastOperations
import HoldfastPorts

/// Result of a cycle for one partition of the spool.
struct DeliveryResult: Sendable {
    let key: PartitionKey
    /// All records before this offset are delivered, or are among `deadLetters`.
    var end: Int64
    /// End of the partition's new checkpoint; nil if the cycle has committed none of its records.
    var committedEnd: Int64?
    var deliveredRecords = 0
    var deliveredBytes = 0
    var deadLetters = DeadLetters()
}

/// Changes that the forwarders make to the spool's own log. Each calls `completion` when the change is on disk.
extension Backlog {
    /// Topic count at which the spool stops copying topics that no client has asked for.
    private static let maximumCopiedTopics = 10_000
    /// Maximum number of waits, of 100 ms each, for disk space for dead letters.
    private static let maximumWaits = 60

    /// Stores the dead letters, then deletes the delivered records. `completion` gets the error, or nil on success.
    func settle(_ results: [DeliveryResult], waits: Int = 0, _ completion: @escaping (SpoolError?) -> Void) {
        let letters = results.flatMap(\.deadLetters.batches)
        // Wait for earlier deletions to free disk space. The wait is limited, so a full spool cannot stall forever.
        if !letters.isEmpty, waits < Self.maximumWaits,
            replica.diskSpace.lastReading?.space.free ?? .max < settings.segmentBytes
        {
            loop.after(.milliseconds(100)) { [unowned self] in
                settle(results, waits: waits + 1, completion)
            }
            return
        }
        let deadTopic = broker.topicNumber(named: Self.deadLetterTopic)
        if !letters.isEmpty, deadTopic == nil {
            return submit([deadLetterTopicCreation]) { [unowned self] outcomes in
                if broker.topicNumber(named: Self.deadLetterTopic) != nil { return settle(results, completion) }
                completion(SpoolError("the topic for dead letters cannot be created: \(outcomes[0])", isOutage: false))
            }
        }
        // Dead letters are accepted even if the spool is full: the deletion that follows frees space for them.
        for batch in letters {
            let key = PartitionKey(topic: deadTopic ?? 0, partition: 0)
            let outcome = replica.leader?.admit(batch, to: key, keepsLeaderEpoch: true)
            if case .accepted = outcome { continue }
            let reason = outcome.map { "\($0)" } ?? "the node is not the leader"
            return completion(SpoolError("a dead letter cannot be stored: \(reason)", isOutage: false))
        }
        let deletions = results.map { Command.records(.delete($0.key, before: $0.end)) }
        submit(deletions) { [unowned self] outcomes in
            for case .notLeading in outcomes { return completion(SpoolError("the spool's node is not the leader")) }
            for result in results { count(result) }
            completion(nil)
        }
    }

    /// Proposes the spool's own commands, and waits for their outcomes without a deadline.
    func submit(_ commands: [Command], completion: @escaping ([CommandBatch.Outcome]) -> Void) {
        proposer.propose(commands, deadline: .distantFuture, completion: completion)
    }

    private var deadLetterTopicCreation: Command {
        let settings = [
            ConfigEntry(name: "max.message.bytes", value: "\(Int32.max)"),
            ConfigEntry(name: "message.timestamp.after.max.ms", value: "\(Int64.max)"),
        ]
        return .topics(.create(name: Self.deadLetterTopic, id: newTopicID(), partitionCount: 1, configs: settings))
    }

    /// Creates or grows topics to their partition count in the cluster, so that producers map a key to the same
    /// partition in both places. Then resumes the `requests` oldest client requests that wait for a topic.
    /// A topic that `isFIFO` lacks keeps its type.
    func copy(
        _ topics: [(name: ByteString, partitions: Int)], isFIFO: [ByteString: Bool], for requests: Int,
        _ completion: @escaping (()) -> Void
    ) {
        let fifo = SubscriptionSettings.fifoTopic
        var commands: [Command] = []
        for (name, partitions) in topics
        where !name.hasPrefix(TopicName.forwarderPrefix) && TopicName.invalidReason(of: name) == nil {
            if let number = broker.topicNumber(named: name) {
                let wasFIFO = broker.settings(ofTopic: number).isFIFO
                let wantsFIFO = isFIFO[name] ?? wasFIFO
                let grows = partitions > broker.partitionCount(ofTopic: number) ?? 0
                let setType = { (value: ByteString?) -> Command in
                    let change = ConfigChange(name: fifo.name, value: value)
                    return .topics(.configure(topic: number, changes: [change], replacesAll: false))
                }
                // A topic grows only while it is no FIFO topic, as it has done in the cluster.
                if wasFIFO, grows || !wantsFIFO { commands.append(setType(nil)) }
                if grows { commands.append(.topics(.addPartitions(topic: number, total: UInt32(partitions)))) }
                if wantsFIFO, grows || !wasFIFO { commands.append(setType(fifo.value)) }
            } else if requests > 0 || broker.topicCount + commands.count < Self.maximumCopiedTopics {
                let count = UInt32(partitions)
                let configs = isFIFO[name] == true ? [fifo] : []
                commands.append(.topics(.create(name: name, id: newTopicID(), partitionCount: count, configs: configs)))
            }
        }
        submit(commands) { [unowned self] _ in
            proceedWithCreations(requests)
            completion(())
        }
    }
}
