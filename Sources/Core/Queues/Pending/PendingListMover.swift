import HoldfastBroker
import HoldfastBytes
import HoldfastNode
import HoldfastRecords

/// The `PendingListMover`'s state for one queue.
struct PendingListState {
    /// Queue for which the messages wait; nil unless this queue is a pending list.
    var target: QueueID?
    /// Dead letters of this queue that this leader has put into pending lists, by list.
    var deadLetters: [QueueID: MessageVolume] = [:]
}

/// Keeps confirmed messages for which a queue has no room, and moves them into the queue as soon as it has some.
///
/// A pending list is a `LeaderQueue` without settings and consumers. So it shares a message's bytes with other queues,
/// and its messages take no memory. Permissions, rate quota and deduplication apply when a message enters the list.
final class PendingListMover: Moving {
    let mover: Mover
    /// Queues whose list is declared in the log, and not applied yet.
    private var declaring: Set<QueueID> = []

    init(_ mover: Mover) { self.mover = mover }

    // MARK: Entering

    /// Chooses where messages for `queue` are stored: in the queue, or in its list if the queue is full or others wait.
    /// `bytes` is the size of their bodies. The result is nil while the list is being created; see `list(of:)`.
    func entrance(to queue: LeaderQueue, count: Int = 1, bytes: Int) -> LeaderQueue? {
        let isNext = registry.pendingCount(for: queue) == 0
        return isNext && writer.hasCapacity(in: queue, for: count, bytes: bytes) ? queue : list(of: queue)
    }

    /// Finds a queue's list. If it is missing, begins to create it and returns nil. That seals the pending entry.
    func list(of queue: LeaderQueue) -> LeaderQueue? {
        if let list = registry.pendingList(of: queue) { return list }
        guard scheduler.hasLogCapacity, declaring.insert(queue.id).inserted else { return nil }
        scheduler.beginOwnCommand()
        log.propose(.queues(.declareInternal(PendingLists.name(for: queue.key.topic)))) { [self, id = queue.id] _ in
            scheduler.endOwnCommand()
            declaring.remove(id)
        }
        return nil
    }

    /// Counts a dead letter that has gone into `targets`. It counts for its source's length limit while it waits.
    func onDeadLetter(of source: LeaderQueue, bytes: Int, to targets: [LeaderQueue]) {
        for list in targets where list.pendingList.target != nil {
            if source.pendingList.deadLetters[list.id] == nil {
                source.pendingList.deadLetters = source.pendingList.deadLetters.filter {
                    registry.loaded[$0.key] != nil
                }
            }
            source.pendingList.deadLetters[list.id, default: MessageVolume()].add(bytes: bytes)
        }
    }

    // MARK: Leaving

    /// Lets the list of a queue try again. Call it each time the queue has been served: anything that makes room in a
    /// queue also causes it to be served.
    func wakeList(of queue: LeaderQueue) {
        guard let list = registry.pendingList(of: queue), !list.messages.ready.isEmpty else { return }
        scheduler.markDue(list)
    }

    /// Moves the messages of a list, as far as its target has room.
    func serve(_ list: LeaderQueue) {
        guard !list.isDeleted else { return }
        registry.refresh(list)
        mover.reader.finishRead(of: list)
        defer { mover.reader.releasePermit(of: list) }
        guard let target = list.pendingList.target.flatMap(registry.queue),
            !registry.router.deleting.contains(target.id)
        else {
            return
        }
        registry.updatePolicy(of: target)
        registry.refresh(target)
        while moveFirst(of: list, to: target) { target.alarm.listHold = nil }
        if list.messages.ready.isEmpty { mover.reader.evict(list) }
        if let hold = target.alarm.listHold, hold.alarm(now: context.now) == nil {
            scheduler.schedule(list, within: hold.since + Hold.alarmDelay - context.now)
        }
        mover.monitor.updateAlarm(of: target)
    }

    /// Tries to move the list's first message. Returns false if there is nothing to do now.
    private func moveFirst(of list: LeaderQueue, to target: LeaderQueue) -> Bool {
        guard let offset = list.messages.ready.first else { return false }
        guard log.hasSpaceForMoves else {
            scheduler.scheduleRetry(list)
            return false
        }
        switch mover.lookUp(offset, in: list) {
        case .pending: return false
        case .gap(let offsets): log.skip(offsets, in: list)
        case .message(let stored):
            guard hasRoom(in: target, bytes: stored.message.body.count) else {
                target.alarm.listHold = Hold(.targetFull, after: target.alarm.listHold, now: context.now)
                return false
            }
            let letter = DeadLetter(stored.message, history: stored.history, format: context.environment.format)
            context.charge(Steps.request + letter.codingSteps)
            var publication = letter.publication(to: [target.id])
            publication.history = stored.history
            list.messages.take(list.summary(of: stored))
            mover.move(stored, of: list, as: publication, nil)
            if let source = letter.history.origin.flatMap({ registry.queue(named: target.name.sibling($0.queue)) }),
                let before = source.pendingList.deadLetters[list.id]
            {
                let left = before - MessageVolume(count: 1, bytes: min(Int64(stored.message.body.count), before.bytes))
                source.pendingList.deadLetters[list.id] = left.count > 0 ? left : nil
            }
        }
        return true
    }

    /// Whether the target has room for a pending message. A message above the byte limit enters the empty queue,
    /// because it would hold up the list for ever.
    private func hasRoom(in target: LeaderQueue, bytes: Int) -> Bool {
        let isEmpty = target.messages.ready.isEmpty && target.uncommitted.count == 0
        let counted = isEmpty ? min(bytes, Int(clamping: target.settings.maximumBytes ?? .max)) : bytes
        return writer.hasCapacity(in: target, for: 1, bytes: counted, isFromList: true)
    }
}
