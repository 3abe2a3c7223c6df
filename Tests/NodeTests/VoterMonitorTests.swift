import HoldfastPorts
import Testing

@testable import HoldfastNode

struct VoterMonitorTests {
    private let voter = NodeID(2)
    private var monitor = VoterMonitor()

    /// Returns "in sync", "behind" or "offline".
    private mutating func observe(
        at now: Int64, commit: UInt64, matched: UInt64, isResponsive: Bool = true, isConnected: Bool = true,
        term: UInt64 = 1
    ) -> String {
        let seen = VoterMonitor.Observation(
            node: voter, isConnected: isConnected, isResponsive: isResponsive, matched: matched)
        _ = monitor.update([seen], term: term, commit: commit, now: now)
        return monitor.status.outOfSync.isEmpty ? "in sync" : monitor.status.offline.isEmpty ? "behind" : "offline"
    }

    @Test mutating func aVoterThatWasAwayIsInSyncOnlyWhenItHasCaughtUp() {
        #expect(observe(at: 0, commit: 10, matched: 10) == "in sync")
        #expect(observe(at: 10, commit: 20, matched: 10, isResponsive: false, isConnected: false) == "behind")
        #expect(observe(at: 500, commit: 900, matched: 10, isResponsive: false, isConnected: false) == "behind")
        #expect(observe(at: 510, commit: 910, matched: 10) == "behind")
        #expect(observe(at: 60_000, commit: 5_000, matched: 950) == "behind", "it has what was committed a minute ago")
        #expect(observe(at: 61_000, commit: 5_100, matched: 5_050) == "in sync")
    }

    @Test mutating func aVoterMayLagForFiveSeconds() {
        #expect(observe(at: 0, commit: 10, matched: 10) == "in sync")
        #expect(observe(at: 10, commit: 20, matched: 15) == "in sync")
        #expect(observe(at: 5_000, commit: 90, matched: 15) == "in sync")
        #expect(observe(at: 5_001, commit: 90, matched: 15) == "behind")
    }

    @Test(arguments: [true, false]) mutating func aSilentVoterIsOfflineAfterNineSeconds(isConnected: Bool) {
        #expect(observe(at: 0, commit: 10, matched: 10) == "in sync")
        #expect(observe(at: 9_000, commit: 10, matched: 10, isResponsive: false, isConnected: isConnected) == "behind")
        #expect(observe(at: 9_001, commit: 10, matched: 10, isResponsive: false, isConnected: isConnected) == "offline")
    }

    @Test mutating func aNewLeaderBeginsWithTheViewOfItsPredecessor() {
        monitor.status = VoterStatus(offline: [voter], outOfSync: [voter])
        #expect(observe(at: 0, commit: 10, matched: 0, isResponsive: false, term: 2) == "offline")
        #expect(observe(at: 10, commit: 10, matched: 0, term: 2) == "behind")
    }
}
