import HoldfastBytes

/// Sessions of the backups that read from this node. A session holds the entries that it has not read (`LogHolds`).
struct BackupSessions {
    /// Idle timeout of a session.
    static let leaseTime = Duration.minutes(1)
    /// Maximum number of sessions at a time. Each session may hold an encoded broker state and one response in memory.
    static let limit = 4

    struct Session {
        let id: UInt64
        /// First entry that the backup still needs.
        var next: UInt64
        let last: UInt64
        /// Tick at which the session ends.
        var expiry: Int
        /// Encoded state after entry `last`; empty once the backup asks for entries.
        var state = ByteSlice.empty
        var isReading = false
    }

    /// Sessions in the order of their last use.
    private var sessions: [Session] = []
    /// Whether a state is being encoded for a new session.
    var isBeginning = false

    /// Index of the first log entry that each running backup still needs.
    var nextEntries: [UInt64] { sessions.map(\.next) }

    /// Session with this id. Adding a session beyond `limit` ends the least recently used session, whose client was
    /// probably killed.
    subscript(id: UInt64) -> Session? {
        get { sessions.first { $0.id == id } }
        set {
            sessions.removeAll { $0.id == id }
            if let newValue { sessions.append(newValue) }
            if sessions.count > Self.limit { sessions.removeFirst() }
        }
    }

    mutating func expire(at tick: Int) { sessions.removeAll { $0.expiry <= tick } }
}
