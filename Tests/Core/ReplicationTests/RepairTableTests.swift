import HoldfastLogStore
import HoldfastPorts
import Testing

@testable import HoldfastReplication

/// The decisions of a node with damaged entries, for every combination of facts.
@Suite struct RepairTableTests {
    private let peer = NodeID(2)
    private let base = LogPoint(index: 30, term: 1, chain: 3)
    private let point = LogPoint(index: 20, term: 1, chain: 2)

    private var allDamageFacts: [DamageState] {
        var all: [DamageState] = []
        for isLeader in [false, true] {
            for copies in [DamageState.Copies.possible, .deleted(peer: peer, base: base)] {
                for bits in 0..<16 {
                    all.append(
                        DamageState(
                            isLeader: isLeader, copies: copies, obsoleteSegmentEnd: bits & 1 == 0 ? nil : 40,
                            sharedBase: bits & 2 == 0 ? nil : base, obsoletePoint: bits & 4 == 0 ? nil : point,
                            end: bits & 8 == 0 ? nil : 20))
                }
            }
        }
        return all
    }

    /// Entries go only if they are dead by an applied state, this node's own or a peer's.
    @Test func noEntryThatMayBeNeededIsGivenUp() {
        for facts in allDamageFacts {
            let isDeleted = facts.copies != .possible
            switch RepairTable.decide(facts) {
            case .retry: break
            case .resignLeadership: #expect(facts.isLeader && isDeleted && facts.obsoleteSegmentEnd == nil, "\(facts)")
            case .deleteSegment(let end): #expect(facts.obsoleteSegmentEnd == end, "\(facts)")
            case .beginLog(let start):
                #expect(!facts.isLeader, "a leader does not begin again: \(facts)")
                #expect(start == facts.sharedBase || start == facts.obsoletePoint && isDeleted, "\(facts)")
            case .fetchState(let end, let source, _):
                #expect(!facts.isLeader && isDeleted && source == peer && facts.end == end, "\(facts)")
                #expect(
                    facts.obsoleteSegmentEnd == nil && facts.sharedBase == nil && facts.obsoletePoint == nil, "\(facts)"
                )
            }
        }
    }

    /// Without a copy, a node asks again only while its log could not begin anywhere else.
    @Test func nobodyWaitsForCopiesThatAreDeleted() {
        for facts in allDamageFacts where facts.copies != .possible && RepairTable.decide(facts) == .retry {
            #expect(!facts.isLeader && facts.end == nil, "\(facts)")
        }
    }

    @Test func theWholeLogIsGivenUpOnlyForALeaders() {
        var counts: [FetchedSnapshotDecision: Int] = [:]
        for bits in 0..<4 {
            for history in FetchedSnapshotState.History.allCases {
                let facts = FetchedSnapshotState(
                    coversDamage: bits & 1 == 1, isFromLeader: bits & 2 == 2, history: history)
                let decision = RepairTable.decide(facts)
                counts[decision, default: 0] += 1
                switch decision {
                case .adopt: #expect(facts.coversDamage && history == .same, "\(facts)")
                case .requestProof: #expect(facts.coversDamage && history == .provable, "\(facts)")
                case .resetLog: #expect(!facts.coversDamage && facts.isFromLeader, "\(facts)")
                case .ignore: #expect(facts.coversDamage || !facts.isFromLeader, "\(facts)")
                }
            }
        }
        #expect(counts == [.adopt: 2, .requestProof: 2, .ignore: 8, .resetLog: 4])
    }

    /// Entries 5 to 8 are damaged here. All answers of the others are tried, in clusters of one to five.
    @Test func entriesAreLostOnlyIfAMajorityHasLostThem() {
        let answers: [Repair.Reply?] = [
            nil, .mismatch, .absent(base: .zero), .damaged(first: 7, last: 9), .damaged(first: 1, last: 5),
        ]
        for voters in 0...5 {
            let others = max(voters - 1, 0)
            for number in 0..<(0..<others).reduce(1, { count, _ in count * answers.count }) {
                var rest = number
                let given = (0..<others).map { _ in
                    defer { rest /= answers.count }
                    return answers[rest % answers.count]
                }
                let disposition = RepairTable.evaluate(5...8, given, voters: voters)
                #expect((disposition == .open) == (voters == 0 || given.contains(nil)))
                guard case .lost(let first, let last) = disposition else { continue }
                let damaged = given.count {
                    if case .damaged(let start, let end) = $0 { start <= first && last <= end } else { false }
                }
                #expect(2 * (damaged + 1) > voters && 5 <= first && first <= last && last <= 8, "\(given)")
            }
        }
        #expect(
            RepairTable.evaluate(5...8, [.damaged(first: 7, last: 9), .mismatch], voters: 3) == .lost(first: 7, last: 8)
        )
    }

    /// Raft may replace damaged entries only after its leader has said that it has others there.
    @Test func onlyOtherEntriesReplaceDamagedOnes() {
        #expect(Repair.Reply.absent(base: .zero).lacksEntries && Repair.Reply.mismatch.lacksEntries)
        #expect(!Repair.Reply.damaged(first: 1, last: 2).lacksEntries)
    }
}
