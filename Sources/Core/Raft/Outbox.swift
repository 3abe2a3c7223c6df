/// Outputs of `Raft`. Messages wait until term and vote are on disk: a crashed member must not vote twice in a term.
struct Outbox: Hashable, Sendable {
    private struct HardState: Hashable, Sendable {
        var term: Term
        var vote: MemberID?
    }

    private struct Envelope: Hashable, Sendable {
        var message: RaftMessage
        var receiver: MemberID
    }

    private var outputs: [RaftOutput] = []
    private var held: [Envelope] = []
    /// Terms and votes that the caller has not reported as saved, oldest first.
    private var pendingSaves: [HardState] = []
    /// Position in `outputs` of the `.saveHardState` that the caller has not taken yet; nil if there is none.
    private var queuedSavePosition: Int?

    init() {}

    /// True if the newest term and vote are on disk.
    var isSaved: Bool { pendingSaves.isEmpty }

    mutating func put(_ output: RaftOutput) { outputs.append(output) }

    mutating func take() -> [RaftOutput] {
        queuedSavePosition = nil
        defer { outputs = [] }
        return outputs
    }

    /// Queues a `.saveHardState` output. If the caller has not taken the previous save yet, the new save replaces it,
    /// which avoids a disk write.
    mutating func save(term: Term, vote: MemberID?) {
        let state = HardState(term: term, vote: vote)
        if let queuedSavePosition {
            outputs[queuedSavePosition] = .saveHardState(term: term, vote: vote)
            pendingSaves[pendingSaves.count - 1] = state
        } else {
            queuedSavePosition = outputs.count
            outputs.append(.saveHardState(term: term, vote: vote))
            pendingSaves.append(state)
        }
    }

    /// Handles a finished write of term and vote. Sends the pending messages if no newer write is pending.
    mutating func onSaved(term: Term, vote: MemberID?) {
        guard let number = pendingSaves.firstIndex(of: HardState(term: term, vote: vote)) else { return }
        guard !(number == pendingSaves.count - 1 && queuedSavePosition != nil) else { return }
        pendingSaves.removeFirst(number + 1)
        guard isSaved else { return }
        for envelope in held { outputs.append(.send(envelope.message, to: envelope.receiver)) }
        held.removeAll()
    }

    mutating func send(_ message: RaftMessage, to receiver: MemberID) {
        if isSaved { outputs.append(.send(message, to: receiver)) } else { hold(message, for: receiver) }
    }

    /// Holds a message back until term and vote are saved. Only the newest message of each kind is kept for each
    /// receiver, so that the outbox does not grow on a slow disk.
    private mutating func hold(_ message: RaftMessage, for receiver: MemberID) {
        let envelope = Envelope(message: message, receiver: receiver)
        held.removeAll { $0.receiver == receiver && $0.message.kind == message.kind }
        held.append(envelope)
    }

    /// Drops the pending messages of an older term, which nobody needs any more.
    mutating func dropPending() { held.removeAll() }
}
