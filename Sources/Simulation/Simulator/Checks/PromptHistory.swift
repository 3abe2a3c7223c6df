/// Checks the rule Q16 of `Testing/Simulator.md` for a connection that consumes its own messages without a prefetch
/// limit. Times are in microseconds.
///
/// Prompt confirms prove that the leader has the connection's session, and so its consumer. A message from such a time
/// waits only while the leader holds it back. That must not use up its time to live.
struct PromptHistory {
    static let lifetimeMilliseconds = 1_000
    /// Longest time between two confirms in which the connection counts as served. It is well below the time to live.
    private static let longestSilence: UInt64 = 300_000

    private var messages: [(sent: UInt64, isConfirmed: Bool)] = []
    private var lastReceived = 0
    private var lastConfirm: UInt64 = 0
    /// Time since which the connection is served without a disturbance.
    private var servedSince: UInt64 = 0
    /// Messages that were acked after the newest publish, and those that may therefore arrive once more.
    private var ackedSincePublish: Set<Int> = []
    private var requeued: Set<Int> = []

    /// Returns the number of a new message, from 1.
    mutating func send(at time: UInt64) -> Int {
        messages.append((time, false))
        ackedSincePublish = []
        return messages.count
    }

    /// Records that earlier messages may expire, because something else may have kept them from the consumer.
    mutating func onDisturbed(at time: UInt64) { servedSince = time }

    /// Records the confirm of the newest message.
    mutating func onConfirmed(at time: UInt64) {
        if time - lastConfirm > Self.longestSilence { servedSince = time }
        lastConfirm = time
        if let newest = messages.indices.last { messages[newest].isConfirmed = true }
    }

    /// Records that a node without a leader has nacked the newest message. It turns the acks behind that into requeues.
    mutating func onNacked() { requeued.formUnion(ackedSincePublish) }

    /// Returns the violation, or nil.
    mutating func receive(_ number: Int, at time: UInt64) -> String? {
        ackedSincePublish.insert(number)
        if requeued.remove(number) != nil { return nil }
        guard number > lastReceived, number <= messages.count else {
            return "S1: message \(number) has arrived twice, too late, or was never sent"
        }
        defer { lastReceived = number }
        guard time - lastConfirm <= Self.longestSilence else { return nil }
        return (lastReceived..<number - 1).first { messages[$0].isConfirmed && messages[$0].sent > servedSince }.map {
            "Q16: message \($0 + 1) is gone, although its consumer was served and had room all the time"
        }
    }
}
