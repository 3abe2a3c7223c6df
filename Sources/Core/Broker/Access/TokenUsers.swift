import HoldfastBytes

/// Groups of each user's latest OAuth token. They decide on work for a user who need not be connected, such as the
/// moves of dead letters. A client's own requests use the groups of its own token.
struct TokenUsers: Sendable {
    struct Entry: Sendable {
        let name: ByteString
        let groups: UserGroups
        /// Log index of the last change.
        let index: UInt64

        /// Size in memory, in bytes. The constant also limits the number of entries.
        var memoryBytes: Int { groups.names.reduce(512 + name.count) { $0 + 32 + $1.count } }
    }

    /// Size above which the oldest entries are removed, in bytes. Their users' next logins add them again.
    static let maximumBytes = 8 << 20

    /// Users with at least one group, sorted by name.
    private var entries: [Entry] = []
    private var memoryBytes = 0

    private func range(of name: ByteString) -> Range<Int> {
        entries.lowerBound { $0.name < name }..<entries.lowerBound { $0.name <= name }
    }

    func groups(of name: ByteString) -> UserGroups { entries[range(of: name)].first?.groups ?? UserGroups() }

    mutating func set(_ groups: UserGroups, of name: ByteString, index: UInt64) {
        let new = Entry(name: name, groups: groups, index: index)
        replace(range(of: name), with: groups.names.isEmpty ? [] : [new])
        while memoryBytes > Self.maximumBytes, let oldest = entries.min(by: { $0.index < $1.index }) {
            replace(range(of: oldest.name), with: [])
        }
    }

    private mutating func replace(_ range: Range<Int>, with new: [Entry]) {
        for entry in entries[range] { memoryBytes -= entry.memoryBytes }
        for entry in new { memoryBytes += entry.memoryBytes }
        entries.replaceSubrange(range, with: new)
    }
}

extension TokenUsers.Entry: BinaryCodable {
    func encode(into writer: inout ByteWriter) { writer.write(name, groups, index) }

    init(from reader: inout ByteReader) throws(DecodeError) {
        self.init(name: try reader.read(), groups: try reader.read(), index: try reader.read())
    }
}

extension TokenUsers {
    func encode(into snapshot: inout SnapshotWriter) { snapshot.list(entries) }

    init(from reader: inout ByteReader) throws(DecodeError) {
        let stored: [Entry] = try reader.read()
        guard stored.isAscending({ $0.name < $1.name }) else { throw .badValue("order of token users", 0) }
        replace(0..<0, with: stored)
    }
}

extension Broker {
    /// Groups of the user's latest token, as far as access rules named them then. Empty for users without tokens.
    package func latestGroups(of user: ByteString) -> UserGroups { state.access.tokenUsers.groups(of: user) }

    /// Subject of the access rules for a user who need not be connected.
    package func subject(for user: Principal) -> AclSubject { AclSubject(user, groups: latestGroups(of: user.name)) }
}
