/// Version of the formats and rules that a cluster uses. An entry in the log sets the level, so all nodes apply each
/// entry at the same level. `Handbook/Internals/Formats.md` says how to change a format.
package struct ClusterLevel: Hashable, Comparable, Sendable, CustomStringConvertible {
    /// Number that operators see, and that each command carries.
    package let number: UInt8
    /// Counts the changes of a level before its release; below 100. A build supports one revision of each level.
    package let revision: UInt8

    package init(_ number: UInt8, revision: UInt8) {
        self.number = number
        self.revision = revision
    }

    /// Data of commit 0e4bb64e, until the first leader of a later build raises it to `first`. No client is served at
    /// this level.
    package static let migrated = ClusterLevel(0, revision: 99)
    /// Released with commit 41322c458.
    package static let first = ClusterLevel(1, revision: 0)
    /// Not released. Raise the revision with each change of its formats or rules.
    package static let second = ClusterLevel(2, revision: 6)

    /// All levels that this build reads and writes, ascending.
    package static let all = [migrated, first, second]
    package static let highest = second
    /// Levels at which this build serves clients.
    package static let supported = first...highest

    /// Whether every later build will read the data of this level.
    package var isReleased: Bool { self <= .first }

    /// Stored form: the number alone, or 100 times the number plus the revision if there is one.
    package var rawValue: UInt16 { revision == 0 ? UInt16(number) : UInt16(number) * 100 + UInt16(revision) }

    package init(rawValue: UInt16) {
        let hasRevision = rawValue >= Self.migrated.rawValue
        self.init(
            UInt8(clamping: hasRevision ? rawValue / 100 : rawValue), revision: hasRevision ? UInt8(rawValue % 100) : 0)
    }

    package static func < (left: Self, right: Self) -> Bool {
        (left.number, left.revision) < (right.number, right.revision)
    }

    package var description: String { revision == 0 ? "\(number)" : "\(number) (revision \(revision))" }
}

extension ClosedRange<ClusterLevel> {
    /// Text for messages: "level 1", or "levels 1 to 2 (revision 1)".
    package var words: String {
        lowerBound == upperBound ? "level \(lowerBound)" : "levels \(lowerBound) to \(upperBound)"
    }

    /// Whether a build with this range can use `level`. Another revision of one of its levels does not count.
    package func supports(_ level: ClusterLevel) -> Bool {
        level == upperBound || level.number < upperBound.number && ClusterLevel.all.contains(level)
    }
}
