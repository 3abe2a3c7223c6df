import Testing

@testable import HoldfastSimulator

/// Node 1 leads voters 1, 2 and 3. It commits entry 9 in tick 10, and makes a change in tick 100.
struct MajorityCheckTests {
    private func verdict(
        voters: [UInt32] = [1, 2, 3], target: UInt32? = nil, unreachable: UInt32 = 0, since: Int = 50,
        behind: UInt32 = 0
    ) -> String? {
        let check = MajorityCheck()
        for node in 2...4 as ClosedRange<UInt32> {
            check.onFrame(from: node, at: 1, tick: node == unreachable ? since : 99)
            check.onFlushed(node == behind ? 8 : 9, at: node)
        }
        _ = check.check(.init(term: 1, tick: 1, commit: 0, voters: [1, 2, 3]), of: 1, recentTicks: 20)
        _ = check.check(.init(term: 1, tick: 10, commit: 9, voters: [1, 2, 3]), of: 1, recentTicks: 20)
        let change = MajorityCheck.Turn(term: 1, tick: 100, commit: 9, voters: voters, transferTarget: target)
        return check.check(change, of: 1, recentTicks: 20)
    }

    @Test func aChangeThatReliesOnAFailedNodeIsRejected() {
        #expect(verdict(voters: [1, 2], unreachable: 2)?.contains("relies on") == true)
        #expect(verdict(voters: [1, 2], behind: 2)?.contains("relies on") == true)
        #expect(verdict(voters: [1, 2, 3, 4], behind: 4)?.contains("promotes node 4") == true)
        #expect(verdict(target: 3, unreachable: 3)?.contains("hands over to node 3") == true)
    }

    @Test func aFreshFaultAndAFailedMinorityAreAllowed() {
        #expect(verdict(voters: [1, 2], unreachable: 2, since: 80) == nil)
        #expect(verdict(voters: [1, 2, 3, 4], unreachable: 2) == nil)
        #expect(verdict(target: 3, behind: 2) == nil)
    }
}
