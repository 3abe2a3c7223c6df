import HoldfastBroker

/// Compares the message counts of a queue with what its clients have seen: rule M11 of `Testing/Simulator.md`.
///
/// A client cannot see a drop, and does not always learn whether its ack was committed. So the history gives bounds.
struct MessageCountCheck {
    /// Messages whose ack in this queue is known to be committed.
    var acked: Int64 = 0
    /// Messages of this queue that a client has seen as dead letters.
    var seenDead: Int64 = 0
    /// Confirmed messages that no client has ever seen.
    var vanished: Int64 = 0
    /// Nacks that can only mean that this queue was full.
    var refused: Int64 = 0

    /// Returns the violation, or nil. Call it when the queue is empty.
    func verdict(on counts: MessageCounts, of queue: String) -> String? {
        if counts.unfinished > 0 { return "M11: the empty queue \(queue) counts \(counts.unfinished) as unfinished" }
        if counts.done < acked { return "M11: \(queue) counts \(counts.done) as done, but \(acked) were acked" }
        if counts.refused < refused { return "M11: \(queue) counts \(counts.refused) of \(refused) refusals" }
        if counts.dead < seenDead {
            return "M11: \(queue) counts \(counts.dead) dead letters, but clients have seen \(seenDead)"
        }
        let lost = counts.dead + counts.droppedCount
        guard lost < seenDead + vanished else { return nil }
        return "M11: \(queue) counts \(lost) as dead or dropped, but \(seenDead + vanished) have left without an ack"
    }
}
