import HoldfastSimulator
import Testing

/// A few seeds for the fast tier. `cluster/tests/tools/test_simulator.py` runs many more.
@Suite struct LostEntriesTests {
    /// In seed 218, a removed node has the last copy. In seed 3282, a damaged tail hides the removal of a voter.
    /// In seed 7238, a sole voter restarts after an accepted loss, and its new learner is still empty. In seed 7473,
    /// one of two voters has damage from before the other's first entry to beyond the commit.
    @Test(arguments: Array(1...8) + [218, 3282, 7238, 7473] as [UInt64])
    func noCommittedEntryIsReplaced(seed: UInt64) { #expect(LostEntriesRun.run(seed: seed) == nil) }

    @Test(arguments: 1...4 as ClosedRange<UInt64>)
    func aClusterRecoversFromAPowerFailure(seed: UInt64) { #expect(PowerFailureRun(seed: seed).violation == nil) }
}
