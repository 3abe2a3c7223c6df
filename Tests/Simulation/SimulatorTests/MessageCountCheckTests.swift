import HoldfastBroker
import Testing

@testable import HoldfastSimulator

/// Clients have acked 3 messages, have seen 2 dead letters, have never seen 1 confirmed message, and have got 4 nacks.
struct MessageCountCheckTests {
    private func isAccepted(_ change: (inout MessageCounts) -> Void) -> Bool {
        var counts = MessageCounts()
        counts.done = 3
        counts.dead = 2
        counts.dropped = [.expired: 1]
        counts.refused = 4
        change(&counts)
        return MessageCountCheck(acked: 3, seenDead: 2, vanished: 1, refused: 4).verdict(on: counts, of: "q") == nil
    }

    @Test func countsWithinTheBoundsPass() {
        let verdicts = [isAccepted { _ in }, isAccepted { $0.done = 4 }, isAccepted { $0.dead = 3 }]
        #expect(verdicts == [true, true, true])
    }

    @Test func eachWrongFigureIsFound() {
        let hidden = isAccepted { $0.dropped = [:] }
        let misnamed = isAccepted {
            $0.dead = 1
            $0.dropped = [.expired: 2]
        }
        let others = [isAccepted { $0.done = 2 }, isAccepted { $0.backlog = 1 }, isAccepted { $0.refused = 3 }]
        #expect(!hidden && !misnamed && others == [false, false, false])
    }
}
