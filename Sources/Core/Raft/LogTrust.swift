/// How far a member can trust its log to have all entries that it has acknowledged. See `LostEntries.md`.
///
///     intact ──▶ lostTail ──▶ intact
///     any ──▶ oldCopy ──▶ rolledBack ──▶ intact
package enum LogTrust: Hashable, Sendable {
    case intact
    /// The log may lack acknowledged entries of terms up to this one. The member *rejoins*, and marks its votes.
    case lostTail(upTo: Term)
    /// The member runs from an older copy of its data, so it may also have forgotten terms and votes. It ignores all
    /// Raft messages until it has learned the current term.
    case oldCopy
    /// The member was an old copy, and now rejoins. The terms of its lost entries are unknown.
    case rolledBack

    /// Whether the data is an older copy that has not caught up yet.
    package var isRolledBack: Bool { self == .oldCopy || self == .rolledBack }

    /// Highest term that a lost entry can have; nil if none is lost.
    package var lossTerm: Term? {
        switch self {
        case .intact: nil
        case .lostTail(let term): term
        case .oldCopy, .rolledBack: .max
        }
    }

    package func canBecome(_ next: LogTrust) -> Bool {
        switch (self, next) {
        case (_, .oldCopy), (.intact, .lostTail), (.oldCopy, .rolledBack): true
        case (.lostTail(let earlier), .lostTail(let later)): later >= earlier
        case (.lostTail, .intact), (.rolledBack, .intact): true
        default: false
        }
    }
}
