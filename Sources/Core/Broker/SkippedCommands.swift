import HoldfastBytes

/// Replays the log of an old cluster without some of its commands, to build the initial state of a new cluster. No
/// running node uses this type.
///
/// Later commands assume that the skipped ones were applied. So empty batches fill the offsets of skipped records, and
/// a placeholder topic takes the number of a topic whose creation was skipped. A later command whose meaning would
/// still change is a *dependent*. For example, if the abort of a transaction is skipped, the producer's next commit
/// would also commit the aborted records. The resulting state is usable only if there is no dependent.
package struct SkippedCommands {
    /// Log indexes of the dependents, ascending. Skipping them may reveal more.
    package private(set) var dependents: [UInt64] = []
    /// Sentences for the operator about the effects of the skipped commands, except for their lost records.
    package private(set) var notes: [String] = []
    /// One sentence for each later command that is refused. It may have been refused in the old cluster, too.
    package private(set) var refusals: [String] = []

    /// Whether a command was skipped without being decoded, so that it may have changed anything.
    private var hasUnknown = false
    /// Whether the old cluster may have had another number for its next topic.
    private var isNumberingUnknown = false
    private var hasSkippedProducerChange = false
    /// Topic number of each placeholder, by the name of the topic that it stands for.
    private var placeholders: [ByteString: UInt32] = [:]
    /// Queues for whose pending lists there are placeholders.
    private var listedQueues: Set<UInt32> = []
    private var skippedExclusiveQueues = 0
    /// Virtual hosts of which the old cluster has begun or ended a deletion.
    private var undeletedHosts: Set<ByteString> = []
    private var undeletedTopics: Set<UInt32> = []
    private var unendedTransactions: Set<ByteString> = []
    private var filledPartitions: Set<PartitionKey> = []
    private var unreplacedPartitions: Set<PartitionKey> = []
    /// Partitions that have refused the records of a dependent. They also refuse all later records, whose offsets no
    /// longer follow the end of the partition.
    private var stalledPartitions: Set<PartitionKey> = []

    package init() {}

    // MARK: Skipped commands

    /// Leaves out the command of an entry; `command` is nil if it is unknown. `gaps` are the offsets of its records.
    /// Returns the payload that replaces the entry's; nil for none.
    ///
    /// This does not call `Broker.apply`: if the command is skipped because of a bug there, the empty batches could
    /// trigger the same bug.
    package mutating func skip(
        _ command: Command?, gaps: [PartitionOffsets], index: UInt64, term: UInt64, timestamp: Int64,
        in broker: inout Broker
    ) -> ByteSlice? {
        broker.state.advance(to: index, term: term, timestamp: timestamp)
        if broker.lastImport.isRunning, command?.mayBelongToImport ?? true {
            // The next leader would propose the same step again, and the later `advance` commands no longer fit.
            broker.state.lastImport.giveUp("entry \(index) was left out")
            notes.append("lost: the rest of the running import of definitions; correct the file, and import it again")
        }
        if let command {
            recordEffects(of: command, index: index, in: &broker)
        } else {
            hasUnknown = true
            isNumberingUnknown = true
            for name in broker.state.transactions.ongoing { unendedTransactions.insert(name) }
            notes.append(
                "lost: the unknown contents of entry \(index). These may be the last records of a partition, acks, "
                    + "group offsets, settings, permissions, or the end of a transaction")
        }
        // Records whose offsets do not continue their partition were refused in the old cluster, too.
        var ends: [PartitionKey: Int64] = [:]
        let stored = gaps.filter { gap in
            guard gap.offsets.lowerBound == ends[gap.key] ?? broker.partition(gap.key)?.endOffset else { return false }
            ends[gap.key] = gap.offsets.upperBound
            return true
        }
        if stored.isEmpty { return nil }
        let (table, payload) = DamagedCommand.fillingTable(stored)
        let epoch = LeaderEpochs.epoch(of: term)
        let now = broker.clock
        for row in table.items {
            _ = broker.state.directory.append(row, index: index, epoch: epoch, now: now)
            broker.forgetProducers(of: row.key)
            filledPartitions.insert(row.key)
        }
        return payload
    }

    private mutating func recordEffects(of command: Command, index: UInt64, in broker: inout Broker) {
        switch command {
        case .records(.produce(let table)):
            let now = broker.clock
            for row in table.items where row.flags & ProduceItem.joinsTransactionFlag != 0 {
                let producer = ProducerIdentity(id: row.producerId, epoch: row.producerEpoch)
                broker.state.transactions.join(row.key, of: producer, index: index, now: now)
            }
        case .records(.replace(let replacement)):
            for part in replacement.parts { unreplacedPartitions.insert(part.key) }
            notes.append("entry \(index) only moves or compacts records; they stay as they were")
        case .queues(.update):
            notes.append("lost: the acks of entry \(index); messages that it settled or moved will be delivered again")
        case .transactions(.end(let end)):
            unendedTransactions.insert(end.name)
            hasSkippedProducerChange = true
            notes.append(
                "lost: the \(end.commits ? "commit" : "abort") of transaction \(end.name); the transaction stays "
                    + "open, and is aborted when its producer restarts or it times out")
        case .topics(.delete(let topic)):
            undeletedTopics.insert(topic)
            notes.append("lost: the deletion of \(broker.storedTopic(number: topic)?.name ?? "a topic"); it stays")
        case .producers(.startSeries(let random)):
            // Later entries name the ids of this series.
            broker.state.producers.startSeries(random: random)
            notes.append("entry \(index) only chooses the next producer ids; they stay as they were")
        case .transactions, .producers:
            hasSkippedProducerChange = true
            notes.append("lost: the change of entry \(index) to a producer or its transaction")
        default:
            if let name = command.createdName {
                let creates = wouldCreate(name, by: command, in: broker)
                if let number = keepNumber(of: name, if: creates, index, &broker) { placeholders[name] = number }
                return
            }
            if let queue = command.listedQueue {
                let name: ByteString = "the pending list of \(broker.storedTopic(number: queue)?.name ?? "a queue")"
                let creates = wouldCreateList(of: queue, in: broker)
                if keepNumber(of: name, if: creates, index, &broker) != nil { listedQueues.insert(queue) }
                return
            }
            switch command {
            case .virtualHosts(.beginDeletion(let host)), .virtualHosts(.endDeletion(let host)):
                undeletedHosts.insert(host)
            case .queues(.declareExclusive): skippedExclusiveQueues += 1
            default: if command.createsInternalQueues { isNumberingUnknown = true }
            }
            notes.append("lost: the change of entry \(index); check whether it has to be made again")
        }
    }

    /// Creates a placeholder for a topic or queue whose creation is skipped. It receives that topic's records, and lets
    /// later topics keep their numbers. `creates` tells whether the creation succeeded in the old cluster; nil if that
    /// is unknown. Returns the number of the placeholder; nil for none.
    private mutating func keepNumber(of name: ByteString, if creates: Bool?, _ index: UInt64, _ broker: inout Broker)
        -> UInt32?
    {
        notes.append("lost: the creation of \(name)")
        if creates == false { return nil }
        let placeholder: ByteString = "skipped-\(index)"
        let creation = TopicCommand.create(
            name: placeholder, id: TopicID(high: index, low: 2), partitionCount: 1, configs: [])
        guard creates == true, !isNumberingUnknown,
            case .topicCreated(let number) = broker.applyUnlogged(.topics(creation))
        else {
            isNumberingUnknown = true
            return nil
        }
        notes.append("the topic \(placeholder) has the messages of \(name), if there are any")
        return number
    }

    private func placeholder(of name: ByteString, in broker: Broker) -> UInt32? {
        placeholders[name].flatMap { broker.hasTopic($0) ? $0 : nil }
    }

    /// Whether `command` has created the topic `name` in the old cluster; nil if that is unknown.
    private func wouldCreate(_ name: ByteString, by command: Command, in broker: Broker) -> Bool? {
        let holders = [placeholder(of: name, in: broker), broker.topicNumber(named: name)].compactMap { $0 }
        if !holders.isEmpty { return holders.allSatisfy(undeletedTopics.contains) }
        if case .queues(.declare(let queue, _)) = command { return wouldDeclare(queue.name, in: broker) }
        guard case .refused = broker.preview(command) else { return true }
        return undeletedTopics.isEmpty ? false : nil
    }

    /// Whether the old cluster has accepted a queue whose name no topic has; nil if that is unknown.
    /// `Broker.preview` would run the code that has the defect.
    private func wouldDeclare(_ name: QueueName, in broker: Broker) -> Bool? {
        if undeletedHosts.contains(name.host) { return nil }
        let isFullOfHosts = broker.virtualHosts.all.count >= VirtualHostTable.maximumHosts
        if broker.virtualHosts[name.host]?.isDeleting ?? isFullOfHosts { return false }
        if let holder = broker.state.directory.exclusiveQueues.number(named: name.topicName) {
            return undeletedTopics.contains(holder)
        }
        let uncounted = placeholders.count + skippedExclusiveQueues
        if broker.state.directory.hasRoomForQueues(uncounted + 1) { return true }
        return uncounted == 0 && undeletedTopics.isEmpty ? false : nil
    }

    /// Whether the old cluster has created a pending list for `queue`; nil if that is unknown.
    private func wouldCreateList(of queue: UInt32, in broker: Broker) -> Bool? {
        if skippedExclusiveQueues > 0, queue >= ExclusiveQueues.firstNumber { return nil }
        if undeletedTopics.contains(queue) || listedQueues.contains(queue) { return false }
        return broker.hasTopic(queue) && broker.pendingList(of: queue) == nil
    }

    // MARK: Later commands

    /// Applies an entry that follows a skipped one, and records whether it is a dependent.
    package mutating func apply(
        _ payload: ByteSlice, index: UInt64, term: UInt64, timestamp: Int64, to broker: inout Broker
    ) throws -> ApplyResult {
        let command = try Command.decode(stored: payload)
        let number = broker.nextTopicNumber
        // Whether the command may create a topic (true), may create none (false), or both. With any other outcome,
        // later topics could get different numbers than in the old cluster, so the command is a dependent.
        var allowed = isNumberingUnknown && command.createsInternalQueues ? [false] : [false, true]
        if let name = command.createdName {
            allowed = isNumberingUnknown ? [] : wouldCreate(name, by: command, in: broker).map { [$0] } ?? []
        } else if let queue = command.listedQueue {
            allowed = isNumberingUnknown ? [] : wouldCreateList(of: queue, in: broker).map { [$0] } ?? []
        }
        var changes = BrokerChanges()
        let result = try broker.apply(
            index: index, term: term, timestamp: timestamp, payload: payload, changes: &changes)
        if case .refused(let error) = result {
            refusals.append("entry \(index) (\(Command.name(ofKind: Command.kind(of: payload)))) is refused: \(error)")
        }
        // The acks of the redriven messages may have been skipped.
        if case .topics(.delete(let topic)) = command, result == .refused(.recordsAreRedriven) {
            undeletedTopics.insert(topic)
        }
        let hasLostRecords = recordStalls(of: command, result, in: broker)
        if hasLostRecords || !allowed.contains(broker.nextTopicNumber != number) || continuesSkipped(command, result) {
            dependents.append(index)
        }
        return result
    }

    /// Whether `command` needs the end of an earlier transaction, or an earlier move of records, that was skipped.
    private func continuesSkipped(_ command: Command, _ result: ApplyResult) -> Bool {
        // The next transaction's commit would also commit the records of a transaction whose abort was skipped.
        if case .transactions(.end(let end)) = command { return unendedTransactions.contains(end.name) }
        guard case .replaced(let refused) = result else { return false }
        return refused.contains { hasUnknown || unreplacedPartitions.contains($0) }
    }

    /// Returns whether a partition has refused records of `command`, possibly because of a skipped command.
    private mutating func recordStalls(of command: Command, _ result: ApplyResult, in broker: Broker) -> Bool {
        var rejected: [RejectedItem] = []
        if case .produced(let items) = result { rejected = items }
        var hasStalled = false
        // An exclusive queue ends with its connection, so the new cluster does not need it.
        for row in command.rows where row.key.topic < ExclusiveQueues.firstNumber {
            let isDeleted = row.key.topic < broker.nextTopicNumber && !broker.hasTopic(row.key.topic)
            let isAffected = isNumberingUnknown || hasSkippedProducerChange || filledPartitions.contains(row.key)
            let isRefused =
                broker.partition(row.key)?.endOffset ?? 0 < row.offsets.upperBound
                || rejected.contains { $0.key == row.key && $0.baseOffset == row.baseOffset }
            if isRefused, isAffected, !isDeleted, stalledPartitions.insert(row.key).inserted { hasStalled = true }
        }
        return hasStalled
    }
}

extension Command {
    /// Name of the topic that the command creates, also for a queue; nil for exclusive and internal queues.
    fileprivate var createdName: ByteString? {
        switch self {
        case .topics(.create(let name, _, _, _, _)): name
        case .queues(.declare(let declaration, _)): declaration.name.topicName
        default: nil
        }
    }

    /// Topic number of the queue whose pending list the command creates; nil for all other commands.
    fileprivate var listedQueue: UInt32? {
        guard case .queues(.declareInternal(let name)) = self else { return nil }
        return PendingLists.target(named: name)
    }

    fileprivate var mayBelongToImport: Bool {
        switch self {
        case .queues(.declare), .topics(.configure), .routing, .virtualHosts, .accounts, .imports: true
        default: false
        }
    }

    fileprivate var createsInternalQueues: Bool {
        switch self {
        case .queues(.declareInternal): true
        case .routing(.declare(let exchange)): exchange.type == .delayed
        default: false
        }
    }
}
