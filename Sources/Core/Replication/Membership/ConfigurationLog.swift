import HoldfastRaft

/// Configurations (members and their details) in the log, oldest first. Snapshots store them, too: Raft must know the
/// members at the start of the log, although earlier entries are deleted.
package struct ConfigurationLog: Equatable, Sendable {
    package struct Entry: Equatable, Sendable {
        package let index: UInt64
        package let configuration: GroupConfiguration

        package init(index: UInt64, configuration: GroupConfiguration) {
            self.index = index
            self.configuration = configuration
        }
    }

    /// Configurations, ascending by log index; never empty. The members with which the cluster was formatted have index
    /// 0.
    package private(set) var entries: [Entry]

    package init(base: Membership) {
        entries = [Entry(index: 0, configuration: GroupConfiguration(membership: base))]
    }

    package init(entries: [Entry]) {
        guard !entries.isEmpty else { fatalError("ConfigurationLog without a configuration") }
        self.entries = entries
    }

    package var lastIndex: UInt64 { entries[entries.count - 1].index }
    package var newest: GroupConfiguration { entries[entries.count - 1].configuration }

    /// Adds a configuration, unless it is known already from a received snapshot.
    mutating func append(_ configuration: GroupConfiguration, at index: UInt64) {
        guard index > lastIndex else { return }
        entries.append(Entry(index: index, configuration: configuration))
    }

    mutating func truncate(after index: UInt64) {
        while entries.count > 1, lastIndex > index { entries.removeLast() }
    }

    package func entry(at index: UInt64) -> Entry { entries.last { $0.index <= index } ?? entries[0] }

    func memberships(after index: UInt64, through last: UInt64) -> [MembershipEntry] {
        entries.filter { $0.index > index && $0.index <= last }.map {
            MembershipEntry(index: $0.index, membership: $0.configuration.membership)
        }
    }

    /// Configurations for a snapshot of the log through `last`: the one valid at entry `base`, and all later ones.
    func entries(from base: UInt64, through last: UInt64) -> [Entry] {
        let first = entry(at: base).index
        return entries.filter { $0.index >= first && $0.index <= last }
    }
}
