import HoldfastBroker

/// Compares the account of a queue with what its clients have seen: rule M11 of `Testing/Simulator.md`.
///
/// A client cannot see a drop, and does not always learn whether its ack was committed. So the history gives bounds.
struct AccountCheck {
    /// Messages whose ack in this queue is known to be committed.
    var acked: Int64 = 0
    /// Messages of this queue that a client has seen as dead letters.
    var seenDead: Int64 = 0
    /// Confirmed messages that no client has ever seen.
    var vanished: Int64 = 0
    /// Nacks that can only mean that this queue was full.
    var refused: Int64 = 0

    /// Returns the violation, or nil. Call it when the queue is empty.
    func verdict(on account: MessageAccount, of queue: String) -> String? {
        if account.unfinished > 0 { return "M11: the empty queue \(queue) counts \(account.unfinished) as unfinished" }
        if account.done < acked { return "M11: \(queue) counts \(account.done) as done, but \(acked) were acked" }
        if account.refused < refused { return "M11: \(queue) counts \(account.refused) of \(refused) refusals" }
        if account.dead < seenDead {
            return "M11: \(queue) counts \(account.dead) dead letters, but clients have seen \(seenDead)"
        }
        let lost = account.dead + account.droppedCount
        guard lost < seenDead + vanished else { return nil }
        return "M11: \(queue) counts \(lost) as dead or dropped, but \(seenDead + vanished) have left without an ack"
    }
}
