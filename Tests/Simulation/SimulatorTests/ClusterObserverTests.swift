import HoldfastBytes
import HoldfastPorts
import HoldfastSimulatedIO
import Testing

@testable import HoldfastNode
@testable import HoldfastSimulator

/// Replica with values that a test sets.
private struct SampleReplica: ObservedReplica {
    let node: NodeID
    var term: UInt64 = 1
    var isLeader = false
    var firstIndex: UInt64 = 1
    /// Chain checksums by index.
    var chains: [UInt64] = [0]
    var relaxed: Set<UInt64> = []
    var written: UInt64 = 0
    var flushed: UInt64 = 0
    var commit: UInt64 = 0
    var appliedIndex: UInt64 = 0
    var state: UInt64 = 0
    var voters: [UInt32] = [1, 2, 3]
    var isRejoining = false
    var isLossUnknown = false

    var lastIndex: UInt64 { UInt64(chains.count - 1) }
    var lastChainChecksum: UInt64 { chains[chains.count - 1] }
    var lastEntry: (term: UInt64, chain: UInt64)? { (1, lastChainChecksum) }
    var view: ReplicaView {
        ReplicaView(
            term: term, isLeader: isLeader, firstIndex: firstIndex, lastIndex: lastIndex, writtenIndex: written,
            flushedIndex: flushed, commitIndex: commit, logEpoch: 0)
    }

    func isReleased(_ index: UInt64) -> Bool { false }
    func chain(at index: UInt64) -> UInt64? { index < chains.count ? chains[Int(index)] : nil }
    func isRelaxed(_ index: UInt64) -> Bool { relaxed.contains(index) }
    func digest() -> UInt64 { state }

    /// Appends entries that have the same chain checksums on every replica.
    mutating func append(through last: UInt64, isFlushed: Bool = true) {
        chains += lastIndex + 1...last
        written = last
        if isFlushed { flushed = last }
    }

    mutating func cut(after last: UInt64) {
        chains.removeLast(Int(lastIndex - last))
        written = min(written, last)
        flushed = min(flushed, last)
    }
}

/// `ClusterObserver` must report each kind of broken invariant, and accept correct replicas.
struct ClusterObserverTests {
    private let observer = ClusterObserver(machines: 3)
    private let machines = (1...3).map {
        Machine(id: NodeID($0), disk: SimulatedDisk(seed: 1), time: VirtualClock(), entropy: SeededEntropy(seed: 1))
    }
    /// Each replica has three entries on disk. The first one leads term 1, and has committed them.
    private var replicas = (1...3 as ClosedRange<UInt32>).map { SampleReplica(node: NodeID($0)) }

    init() {
        observer.becameLeader(machines[0], term: 1)
        replicas[0].isLeader = true
        for number in replicas.indices {
            replicas[number].append(through: 3)
            #expect(observer.check(at: replicas[number]) == nil)
        }
        replicas[0].commit = 3
        #expect(observer.check(at: replicas[0]) == nil)
    }

    private mutating func elect(_ number: Int, term: UInt64) {
        observer.becameLeader(machines[number], term: term)
        replicas[number].isLeader = true
        replicas[number].term = term
    }

    @Test mutating func acceptsCorrectReplicas() {
        for number in replicas.indices { replicas[number].append(through: 5) }
        for replica in replicas.reversed() { #expect(observer.check(at: replica) == nil) }
        for number in replicas.indices {
            replicas[number].commit = 5
            #expect(observer.check(at: replicas[number]) == nil)
        }
        elect(1, term: 2)
        #expect(observer.check(at: replicas[1]) == nil)
        #expect(observer.committedIndex == 5 && observer.elections == 2 && observer.unflushedCommits == 0)
        #expect(observer.difference(replicas) == nil)
    }

    @Test mutating func reportsTwoEntriesWithOneIndexAndTerm() {
        for number in replicas.indices { replicas[number].append(through: 4) }
        #expect(observer.check(at: replicas[1]) == nil)
        replicas[2].chains[4] = 99
        expect(observer.check(at: replicas[2]), "I3: node 3 has another entry 4 of term 1")
    }

    @Test mutating func reportsTwoLeadersOfOneTerm() {
        elect(1, term: 1)
        expect(observer.check(at: replicas[1]), "I1")
    }

    @Test mutating func reportsALeaderThatCutsItsLog() {
        replicas[0].append(through: 4)
        #expect(observer.check(at: replicas[0]) == nil)
        replicas[0].cut(after: 3)
        expect(observer.check(at: replicas[0]), "I2")
    }

    @Test mutating func reportsANewLeaderWithoutACommittedEntry() {
        replicas[1].cut(after: 2)
        elect(1, term: 2)
        expect(observer.check(at: replicas[1]), "I4: leader 2 of term 2 ends at 2")
        replicas[2].chains[3] = 99
        elect(2, term: 3)
        expect(observer.check(at: replicas[2]), "I4: leader 3 of term 3 has another history at 3")
    }

    @Test(arguments: [true, false]) mutating func reportsACommittedEntryThatIsLostSilently(isOther: Bool) {
        for replica in replicas { #expect(observer.check(at: replica) == nil) }
        if isOther { replicas[1].chains[3] = 99 } else { replicas[1].cut(after: 2) }
        var other = replicas[1]
        other.isRejoining = true
        #expect(observer.check(at: other) == nil)
        other = replicas[2]
        other.cut(after: 1)
        other.appliedIndex = 3
        #expect(observer.check(at: other) == nil, "the replica has applied the entry")
        #expect(observer.check(at: replicas[2]) == nil)
        if isOther { replicas[2].chains[3] = 99 } else { replicas[2].cut(after: 2) }
        expect(observer.check(at: replicas[2]), "I15: node 3 has lost the committed entry 3")
    }

    @Test mutating func reportsDifferentCommittedEntries() {
        replicas[1].chains[2] = 99
        replicas[1].commit = 3
        expect(observer.check(at: replicas[1]), "I5: node 2 committed another entry 2")
        replicas[2].append(through: 7)
        replicas[2].firstIndex = 6
        replicas[2].commit = 7
        expect(observer.check(at: replicas[2]), "I5: node 3 committed 6, but nobody has committed 4")
    }

    @Test mutating func reportsACommitThatGoesBackWithoutARestart() {
        replicas[0].commit = 2
        expect(observer.check(at: replicas[0]), "I6: the commit")
        observer.started(machines[0])
        replicas[0].isLeader = false
        #expect(observer.check(at: replicas[0]) == nil)
    }

    @Test mutating func reportsALogThatEndsBeforeItsCommit() {
        replicas[1].commit = 3
        replicas[1].cut(after: 2)
        expect(observer.check(at: replicas[1]), "I15")
    }

    // MARK: The disks

    @Test mutating func reportsACommitWithoutAMajorityOnDisk() {
        replicas[0].append(through: 4)
        replicas[1].append(through: 4, isFlushed: false)
        #expect(observer.check(at: replicas[1]) == nil)
        replicas[0].commit = 4
        expect(observer.check(at: replicas[0]), "I7: node 1 committed entry 4, but only 1 of 3 have it on disk")
    }

    @Test mutating func reportsARelaxedCommitWithoutAMajorityInMemory() {
        replicas[0].relaxed = [4, 5]
        replicas[0].append(through: 4, isFlushed: false)
        replicas[1].append(through: 4, isFlushed: false)
        #expect(observer.check(at: replicas[1]) == nil)
        replicas[0].commit = 4
        #expect(observer.check(at: replicas[0]) == nil)
        #expect(observer.unflushedCommits == 1)
        replicas[0].append(through: 5)
        replicas[0].commit = 5
        expect(observer.check(at: replicas[0]), "I7: node 1 committed entry 5, but only 1 of 3 have it in memory")
    }

    /// Acknowledgements may be under way when the disk is lost, also those of unflushed entries. (Seed 365494.)
    @Test mutating func countsAcknowledgementsOfALostDisk() {
        replicas[0].relaxed = [5]
        for number in 0...1 { replicas[number].append(through: 4) }
        for number in 0...1 { replicas[number].append(through: 5, isFlushed: false) }
        #expect(observer.check(at: replicas[1]) == nil)
        observer.diskReplaced(machines[1])
        replicas[0].commit = 5
        #expect(observer.check(at: replicas[0]) == nil)
        replicas[0].append(through: 6)
        replicas[0].commit = 6
        expect(observer.check(at: replicas[0]), "I7: node 1 committed entry 6, but only 1 of 3 have it on disk")
    }

    @Test mutating func reportsDurableEntriesThatAreMissingAfterAStart() {
        observer.started(machines[1])
        #expect(observer.checkDurability(replicas[1]) == nil)
        replicas[1].cut(after: 2)
        expect(observer.checkDurability(replicas[1]), "I7: the log of node 2 ends at 2, and was durable to 3")
        // A snapshot may have the entry instead of the log.
        replicas[1].appliedIndex = 3
        #expect(observer.checkDurability(replicas[1]) == nil)
    }

    /// Node 2 has the same history as the snapshot, and must keep its log. The log of node 3 is replaced.
    @Test mutating func acceptsASnapshotThatReplacesADifferentLog() {
        observer.received(snapshot: 2, replicas[1])
        replicas[2].chains[2] = 99
        observer.received(snapshot: 2, replicas[2])
        for number in 1...2 { replicas[number].cut(after: 2) }
        expect(observer.checkDurability(replicas[1]), "I7")
        #expect(observer.checkDurability(replicas[2]) == nil)
    }

    // MARK: The end of a run

    @Test mutating func reportsReplicasThatAreNotEqual() {
        replicas[2].state = 5
        expect(observer.difference(replicas), "nodes 1 and 3: different states")
        replicas[2].chains[3] = 99
        expect(observer.difference(replicas), "nodes 1 and 3: different logs")
        replicas[1].appliedIndex = 3
        expect(observer.difference(replicas), "node 2 ends at 3, applied 3; node 1 at 3, applied 0")
        replicas[1].append(through: 4)
        expect(observer.difference(replicas), "node 2 ends at 4")
        expect(observer.difference([SampleReplica]()), "no node is up")
    }

    // MARK: Promises in messages

    private func frame(_ kind: UInt8, term: UInt64, isGranted: Bool = false) -> ByteSlice {
        var writer = ByteWriter()
        writer.beginMessage(at: .highest)
        writer.uint8(kind)
        writer.uint32(0)
        writer.uint64(term)
        writer.uint8(isGranted ? 1 : 0)
        return writer.finish()
    }

    @Test func reportsATermBelowASentOne() {
        #expect(observer.frameSent(frame(3, term: 2), from: 1, to: 0) == nil)
        expect(observer.check(at: replicas[1]), "I6: node 2 is in term 1, but has sent messages of term 2")
    }

    @Test func reportsTwoVotesInOneTerm() {
        #expect(observer.frameSent(frame(4, term: 5, isGranted: true), from: 0, to: 1) == nil)
        #expect(observer.frameSent(frame(4, term: 5, isGranted: true), from: 0, to: 1) == nil)
        #expect(observer.frameSent(frame(4, term: 5), from: 0, to: 2) == nil)
        expect(observer.frameSent(frame(4, term: 5, isGranted: true), from: 0, to: 2), "I6: node 1 voted")
        // A candidate votes for itself.
        #expect(observer.frameSent(frame(3, term: 6), from: 1, to: 2) == nil)
        expect(observer.frameSent(frame(4, term: 6, isGranted: true), from: 1, to: 0), "I6: node 2 voted")
    }

    /// The earlier vote belongs to the old data directory.
    @Test func aReplacedDiskHasMadeNoPromises() {
        #expect(observer.frameSent(frame(4, term: 5, isGranted: true), from: 0, to: 1) == nil)
        observer.diskReplaced(machines[0])
        #expect(observer.frameSent(frame(4, term: 5, isGranted: true), from: 0, to: 2) == nil)
        expect(observer.frameSent(frame(4, term: 5, isGranted: true), from: 0, to: 1), "I6")
    }
}
