import HoldfastLogStore

/// State of a process restart after a repair that replaces the log or the replicated state on disk. The restart spares
/// Raft from handling a log that changes underneath it.
enum ProcessRestart {
    case notNeeded
    /// The whole log will be replaced as soon as no write is in progress. Until then, Raft gets no messages.
    case waiting(base: LogPoint, snapshot: SnapshotMetadata)
    /// The new log or state is being written. The process exits when it is durable; until then, no entries are applied.
    case writing(replacesLog: Bool)

    var isInProgress: Bool { if case .writing = self { true } else { false } }

    /// Whether the log on disk is no longer the one that Raft knows.
    var hasReplacedLog: Bool { if case .writing(replacesLog: true) = self { true } else { false } }

    /// Whether the replica ignores Raft messages and ticks, because its log is being replaced.
    var ignoresMessages: Bool { if case .waiting = self { true } else { hasReplacedLog } }
}
