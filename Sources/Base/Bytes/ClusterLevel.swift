/// Version of the format of commands and snapshots that a cluster writes. An entry in the log sets the level, so all
/// nodes apply each entry at the same level. `Handbook/Internals/Formats.md` says how to add a level.
package struct ClusterLevel: RawRepresentable, Hashable, Comparable, Sendable, CustomStringConvertible {
    package let rawValue: UInt16

    package init(rawValue: UInt16) { self.rawValue = rawValue }

    package static let first = ClusterLevel(rawValue: 1)
    /// Level that only tests use, to check upgrades. It adds `Command.testMark`, and `Broker.testMark` in snapshots.
    package static let test = ClusterLevel(rawValue: supported.upperBound.rawValue + 1)

    /// Levels that this build reads and writes.
    package static let supported = first...first
    /// Levels of a node in a test of upgrades. Such a node stands for a later build.
    package static let supportedInTests = supported.lowerBound...test

    package static func < (left: Self, right: Self) -> Bool { left.rawValue < right.rawValue }
    package var description: String { "\(rawValue)" }
}

extension ClosedRange<ClusterLevel> {
    /// Text for messages: "level 1", or "levels 1 to 2".
    package var words: String {
        lowerBound == upperBound ? "level \(lowerBound)" : "levels \(lowerBound) to \(upperBound)"
    }
}
