import HoldfastBroker
import HoldfastBytes
import HoldfastNode
import HoldfastRecords

/// Progress of `QueueManager.redrive`.
final class Redrive {
    /// Number of messages that may still move, and offset of the next one to look at.
    var left: Int
    var next: Int64 = 0
    /// Offset at which the run ends. Messages that die again while it runs are not moved again.
    let end: Int64
    var moved = 0
    let answer: QueueAnswer<(moved: Int, left: Int)>

    init(limit: Int, end: Int64, _ answer: @escaping QueueAnswer<(moved: Int, left: Int)>) {
        left = limit
        self.end = end
        self.answer = answer
    }
}

extension QueueManager {
    /// Moves at most `limit` ready dead letters back to the queues in which they died last. Messages stay where they
    /// are if the broker has recorded no death for them, or if that queue is deleted or full. The answer comes when
    /// the moves are committed.
    package func redrive(_ name: QueueName, limit: Int, _ answer: @escaping QueueAnswer<(moved: Int, left: Int)>) {
        perform(on: [name], answer) { desk throws(QueueError) in
            let queue = try desk.existing(queue: name, for: 0)
            if desk.replica.diskSpace.isIntakeStopped {
                throw QueueError(.conflict, UnroutedReason.lowDisk.rawValue)
            }
            desk.request(.redrive(Redrive(limit: limit, end: queue.dispatch.end, answer)), of: queue)
        }
    }

    /// Looks at the next message of a redrive. Returns false if the redrive must wait.
    func advance(_ redrive: Redrive, of queue: LeaderQueue) -> Bool {
        guard redrive.left > 0, !replica.diskSpace.isIntakeStopped,
            let offset = queue.dispatch.ready.first(from: redrive.next),
            offset < redrive.end
        else {
            queue.requests.removeFirst()
            whenStored { redrive.answer($0 ? .success((redrive.moved, queue.counts.ready)) : .failure(.notLeading)) }
            return true
        }
        guard mayWrite(for: queue) else { return false }
        switch lookUp(offset, in: queue) {
        case .pending: return false
        case .gap(let offsets): skip(offsets, of: queue)
        case .message(let stored):
            redrive.next = offset + 1
            guard stored.history != nil else { return true }
            var letter = DeadLetter(stored.message, history: stored.history)
            work.charge(Steps.request + Steps.coding(letter.properties, bytes: letter.message.properties.count))
            guard let target = letter.revive().flatMap({ self.queue(named: queue.name.sibling($0)) }),
                target !== queue, target.owner == nil, !router.deleting.contains(target.id),
                hasRoom(in: target, for: letter.message),
                letter.publication(to: []).size <= replica.settings.maximumQueueEntryBytes
            else { return true }
            queue.dispatch.take(queue.summary(of: stored))
            queue.promised.remove(offset)
            move(stored, of: queue, as: letter.publication(to: [target.id]), nil)
            redrive.left -= 1
            redrive.moved += 1
        }
        return true
    }
}
