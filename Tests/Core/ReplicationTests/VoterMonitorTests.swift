import HoldfastPorts
import Testing

@testable import HoldfastReplication

struct VoterMonitorTests {
    private let voter = NodeID(2)
    private var monitor = VoterMonitor()

    private mutating func isOffline(at now: Int64, answers: Bool, term: UInt64 = 1) -> Bool {
        let seen = VoterMonitor.Observation(node: voter, answers: answers, isInSync: answers, hasCaughtUp: answers)
        _ = monitor.update([seen], term: term, now: now)
        return monitor.status.offline == [voter]
    }

    @Test mutating func anUnreachableVoterIsOfflineAfterNineSeconds() {
        let seen = [
            isOffline(at: 0, answers: true), isOffline(at: 9_000, answers: false), isOffline(at: 9_001, answers: false),
        ]
        #expect(seen == [false, false, true])
    }

    @Test mutating func aNewLeaderBeginsWithTheViewOfItsPredecessor() {
        monitor.status = VoterStatus(offline: [voter], outOfSync: [voter])
        let seen = [isOffline(at: 0, answers: false, term: 2), isOffline(at: 10, answers: true, term: 2)]
        #expect(seen == [true, false])
    }
}
