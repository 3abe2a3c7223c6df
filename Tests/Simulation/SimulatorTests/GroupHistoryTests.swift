import HoldfastBytes
import Testing

@testable import HoldfastSimulator

/// `GroupHistory` must report each kind of violation, and accept correct histories.
struct GroupHistoryTests {
    private let history = GroupHistory()
    private let group: Int

    init() { group = history.addGroup(partitions: 2) }

    private func classic(_ member: ByteString, _ generation: Int32, instance: ByteString? = nil)
        -> GroupHistory.MemberIdentity
    {
        .init(group: group, isClassic: true, member: member, instance: instance, generation: generation)
    }

    private func consumer(_ member: ByteString, _ epoch: Int32, instance: ByteString? = nil)
        -> GroupHistory.MemberIdentity
    {
        .init(group: group, isClassic: false, member: member, instance: instance, generation: epoch)
    }

    /// Notes a share that a group leader has assigned, and that the member has received.
    private func assign(_ identity: GroupHistory.MemberIdentity, _ partitions: [Int]) -> String? {
        let requestedAt = history.nextTimestamp()
        history.recordProposal(identity, [(identity, partitions)])
        return history.assigned(identity, partitions, requestedAt: requestedAt)
    }

    private func tell(_ identity: GroupHistory.MemberIdentity, sent: Int32) -> String? {
        history.checkResponse(identity, sent: sent, requestedAt: history.nextTimestamp())
    }

    private func commit(
        _ identity: GroupHistory.MemberIdentity, _ offset: Int64, ownership: Int = 0,
        _ answer: GroupHistory.Outcome = .acknowledged
    ) -> String? {
        history.onResponse(history.attemptCommit(identity, 0, offset, ownership: ownership), answer)
    }

    private func fetch(_ offset: Int64, threshold: Int64) -> String? {
        history.fetched(group, 0, offset, threshold: threshold, requestedAt: history.nextTimestamp())
    }

    @Test func acceptsACorrectHistory() {
        #expect(assign(classic("a", 1), [0, 1]) == nil)
        #expect(history.processed(group, 0, from: 0, to: 5) == nil)
        #expect(commit(classic("a", 1), 5, ownership: 1) == nil)
        #expect(assign(classic("a", 2), [1]) == nil)
        #expect(assign(classic("b", 2), [0]) == nil)
        #expect(fetch(5, threshold: history.threshold(group, 0)) == nil)
        #expect(commit(classic("b", 2), 7, ownership: 2) == nil)
        // The group changes to the KIP-848 protocol.
        #expect(tell(consumer("c", 3), sent: 0) == nil)
        #expect(tell(consumer("c", 4), sent: 3) == nil)
        #expect(commit(consumer("c", 4), 9, ownership: 3) == nil)
        #expect(history.newest(group) == 4)
    }

    // MARK: Offsets

    @Test func reportsAMissingCommittedOffset() {
        #expect(commit(classic("a", 1), 5) == nil)
        expect(fetch(-1, threshold: history.threshold(group, 0)), "lost")
    }

    @Test func reportsACommittedOffsetThatGoesBack() {
        #expect(commit(classic("a", 1), 3) == nil)
        #expect(commit(classic("a", 1), 5) == nil)
        expect(fetch(3, threshold: history.threshold(group, 0)), "went back")
        expect(commit(classic("a", 1), 4), "went back")
    }

    @Test func reportsAMissingOffsetThatAMemberHasSeen() {
        #expect(commit(classic("a", 1), 5, .unknown) == nil)
        #expect(fetch(-1, threshold: -1) == nil)
        #expect(fetch(5, threshold: -1) == nil)
        expect(fetch(-1, threshold: history.threshold(group, 0)), "lost")
    }

    /// A request that was sent before the acknowledgement may get either offset.
    @Test func acceptsTheOldOffsetForAnEarlierRequest() {
        let threshold = history.threshold(group, 0)
        #expect(commit(classic("a", 1), 5) == nil)
        #expect(fetch(-1, threshold: threshold) == nil)
    }

    @Test func reportsAnOffsetThatNobodyCommitted() {
        expect(fetch(5, threshold: -1), "phantom")
        #expect(commit(classic("a", 1), 5, .refused) == nil)
        expect(fetch(5, threshold: -1), "phantom")
    }

    /// The commit has no answer, but the coordinator had to refuse it.
    @Test func reportsAnOffsetOfAnOldGeneration() {
        #expect(assign(classic("a", 2), [0]) == nil)
        #expect(commit(classic("a", 1), 5, .unknown) == nil)
        expect(fetch(5, threshold: -1), "phantom")
    }

    @Test func reportsSkippedRecords() {
        #expect(history.processed(group, 0, from: 0, to: 4) == nil)
        #expect(history.processed(group, 0, from: 2, to: 6) == nil)
        expect(history.processed(group, 0, from: 7, to: 8), "skipped")
    }

    // MARK: Fencing

    @Test func reportsAnAcceptedCommitOfAnOldGeneration() {
        #expect(assign(classic("a", 1), [0]) == nil)
        let before = history.attemptCommit(classic("a", 1), 0, 3, ownership: 1)
        #expect(assign(classic("b", 2), [0]) == nil)
        // This commit was sent before the new generation began.
        #expect(history.onResponse(before, .acknowledged) == nil)
        expect(commit(classic("a", 1), 5, ownership: 1), "stale")
        #expect(commit(classic("a", 1), 5, ownership: 1, .refused) == nil)
    }

    @Test func reportsAnAcceptedCommitOfAnOldEpoch() {
        #expect(tell(consumer("a", 3), sent: 0) == nil)
        #expect(tell(consumer("b", 4), sent: 0) == nil)
        #expect(commit(consumer("a", 3), 3, ownership: 1) == nil)
        #expect(tell(consumer("a", 4), sent: 3) == nil)
        #expect(commit(consumer("a", 3), 4, ownership: 1) == nil, "the member has kept the partition")
        history.revoked(consumer("a", 4), [0])
        #expect(tell(consumer("a", 5), sent: 4) == nil)
        expect(commit(consumer("a", 3), 5, ownership: 1), "stale")
    }

    /// When a KIP-848 member joins, classic members may go on until they have joined again. A new classic generation
    /// ends the membership of all KIP-848 members.
    @Test func reportsAcceptedCommitsFromBeforeAProtocolChange() {
        #expect(assign(classic("b", 2), [0]) == nil)
        #expect(tell(consumer("a", 3), sent: 0) == nil)
        #expect(commit(classic("b", 2), 5) == nil)
        history.revoked(classic("b", 2), [0])
        #expect(tell(classic("b", 3), sent: 0) == nil)
        expect(commit(classic("b", 2), 6), "stale")
        #expect(assign(classic("b", 4), [0]) == nil)
        expect(commit(consumer("a", 3), 7), "stale")
    }

    @Test func reportsAnAcceptedCommitOfAReplacedStaticMember() {
        #expect(assign(classic("a1", 1, instance: "a"), [0]) == nil)
        // The second process joins when the first one is a member already, and gets the same share.
        #expect(history.assigned(classic("a2", 1, instance: "a"), [0], requestedAt: history.nextTimestamp()) == nil)
        #expect(commit(classic("a2", 1, instance: "a"), 3, ownership: 2) == nil)
        expect(commit(classic("a1", 1, instance: "a"), 5, ownership: 1), "stale")
    }

    /// The first process is refused while it goes on as before, but not after it has joined again. (Seeds 3132, 5540
    /// and 8440.)
    @Test func acceptsAReplacedStaticMemberThatHasJoinedAgain() {
        #expect(tell(consumer("a1", 1, instance: "a"), sent: 0) == nil)
        #expect(tell(consumer("a2", 2, instance: "a"), sent: 0) == nil)
        expect(commit(consumer("a1", 1, instance: "a"), 3, ownership: 1), "stale")
        #expect(tell(consumer("a1", 3, instance: "a"), sent: 0) == nil)
        #expect(commit(consumer("a1", 3, instance: "a"), 3, ownership: 2) == nil)
    }

    /// The join requests overlap, so either process may be the last one.
    @Test func acceptsEitherOfTwoProcessesThatJoinTogether() {
        let first = history.nextTimestamp()
        let second = history.nextTimestamp()
        history.recordProposal(classic("a1", 1), [(classic("a1", 1, instance: "a"), [0])])
        #expect(history.assigned(classic("a1", 1, instance: "a"), [0], requestedAt: first) == nil)
        #expect(history.assigned(classic("a2", 1, instance: "a"), [0], requestedAt: second) == nil)
        #expect(commit(classic("a1", 1, instance: "a"), 5, ownership: 1) == nil)
    }

    @Test func reportsTwoMembersThatCommitInTurns() {
        #expect(commit(consumer("a", 1), 1, ownership: 1) == nil)
        #expect(commit(consumer("b", 1), 2, ownership: 2) == nil)
        expect(commit(consumer("a", 1), 3, ownership: 1), "two owners")
    }

    /// A member that gets a partition for the second time begins a new tenure.
    @Test func acceptsAPartitionThatReturnsToAMember() {
        #expect(commit(consumer("a", 1), 1, ownership: 1) == nil)
        #expect(commit(consumer("b", 2), 2, ownership: 2) == nil)
        #expect(commit(consumer("a", 3), 3, ownership: 3) == nil)
    }

    // MARK: Transactions

    @Test func reportsAMissingOffsetOfACommittedTransaction() {
        let attempt = history.attemptCommit(classic("a", 1), 0, 5, ownership: 1, inTransaction: true)
        #expect(fetch(-1, threshold: history.threshold(group, 0)) == nil)
        #expect(history.accepted(attempt) == nil)
        history.willCommit(attempt)
        #expect(fetch(5, threshold: -1) == nil)
        #expect(history.ended(attempt) == nil)
        expect(fetch(-1, threshold: history.threshold(group, 0)), "lost")
    }

    @Test func reportsAnOffsetOfAnUncommittedTransaction() {
        let attempt = history.attemptCommit(classic("a", 1), 0, 5, ownership: 1, inTransaction: true)
        #expect(history.accepted(attempt) == nil)
        expect(fetch(5, threshold: -1), "phantom")
    }

    /// A member that gets the old offset starts there, and processes the records of the transaction twice (KIP-447).
    @Test func reportsAnAnswerThatAnOpenTransactionChanges() {
        #expect(commit(classic("a", 1), 3) == nil)
        let attempt = history.attemptCommit(classic("a", 1), 0, 5, ownership: 1, inTransaction: true)
        #expect(history.accepted(attempt) == nil)
        #expect(fetch(3, threshold: 3) == nil)
        history.willCommit(attempt)
        expect(history.ended(attempt), "unstable")
    }

    /// The timeout may have aborted the first transaction before the answer.
    @Test func acceptsAnAnswerDuringAnAbortedTransaction() {
        let aborted = history.attemptCommit(classic("a", 1), 0, 5, ownership: 1, inTransaction: true)
        #expect(history.accepted(aborted) == nil)
        #expect(fetch(-1, threshold: -1) == nil)
        let committed = history.attemptCommit(classic("a", 1), 0, 5, ownership: 1, inTransaction: true)
        #expect(history.accepted(committed) == nil)
        history.willCommit(committed)
        #expect(history.ended(committed) == nil)
    }

    /// The first request is sent before the transaction has its offsets. The second answer comes when the transaction
    /// is ending.
    @Test func acceptsEitherOffsetWhenATransactionBeginsOrEnds() {
        let attempt = history.attemptCommit(classic("a", 1), 0, 5, ownership: 1, inTransaction: true)
        let requestedAt = history.nextTimestamp()
        #expect(history.accepted(attempt) == nil)
        #expect(history.fetched(group, 0, -1, threshold: -1, requestedAt: requestedAt) == nil)
        history.willCommit(attempt)
        #expect(fetch(-1, threshold: -1) == nil)
        #expect(history.ended(attempt) == nil)
    }

    /// The coordinator must refuse the offsets at once, not only the end of the transaction.
    @Test func reportsAnAcceptedTransactionOfAnOldGeneration() {
        #expect(assign(classic("a", 2), [0]) == nil)
        expect(
            history.accepted(history.attemptCommit(classic("a", 1), 0, 5, ownership: 1, inTransaction: true)), "stale")
    }

    /// The next owner of the partition had to wait for this transaction.
    @Test func reportsATransactionThatMovesAnOffsetBack() {
        #expect(commit(classic("b", 2), 7, ownership: 2) == nil)
        let attempt = history.attemptCommit(classic("a", 2), 0, 5, ownership: 1, inTransaction: true)
        history.willCommit(attempt)
        expect(history.ended(attempt), "went back")
    }

    // MARK: Assignments

    @Test func reportsAPartitionWithTwoOwners() {
        #expect(assign(classic("a", 1), [0]) == nil)
        expect(assign(classic("b", 1), [1, 0]), "two owners")
    }

    @Test func reportsAShareThatNobodyAssigned() {
        history.recordProposal(classic("a", 1), [(classic("a", 1), [0]), (classic("b", 1), [1])])
        expect(history.assigned(classic("b", 1), [0], requestedAt: 0), "assignment")
    }

    /// Two group leaders may send an assignment, but the coordinator uses only one of them.
    @Test func reportsTwoAssignmentsOfOneGeneration() {
        history.recordProposal(classic("a", 1), [(classic("a", 1), [0]), (classic("b", 1), [1])])
        history.recordProposal(classic("b", 1), [(classic("a", 1), [1]), (classic("b", 1), [0])])
        #expect(history.assigned(classic("b", 1), [0], requestedAt: 0) == nil)
        expect(history.assigned(classic("b", 1), [1], requestedAt: 0), "assignment")
        expect(history.assigned(classic("a", 1), [0], requestedAt: 0), "two owners")
    }

    @Test func reportsAnEpochThatGoesBack() {
        #expect(tell(consumer("a", 3), sent: 0) == nil)
        #expect(tell(consumer("a", 3), sent: 3) == nil)
        expect(tell(consumer("a", 2), sent: 3), "epoch")
    }
}
