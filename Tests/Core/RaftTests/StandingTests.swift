import HoldfastRaft
import Testing

/// "Answers", "has caught up" and "is in sync". Member 1 leads, and `recentTicks` is 20.
struct StandingTests {
    private let stage = Stage()
    private var leader: TestMember { stage.member("1") }
    private var third: TestMember { stage.member("3") }

    init() {
        stage.settings.maximumLagTicks = 100
        play("members 3", "elect 1")
        pass(ticks: 4)
    }

    private func play(_ commands: String...) {
        for command in commands { _ = stage.run(command.split(separator: " ").map(String.init)) }
    }

    private func pass(ticks: Int, proposing: Bool = false) {
        for _ in 0..<ticks {
            if proposing { play("propose 1 1", "deliver") }
            play("tick 1", "deliver")
        }
    }

    /// The leader's view of member 3.
    private var standing: String {
        if leader.raft.hasCaughtUp(3) { return "caught up" }
        if leader.raft.isInSync(3) { return "in sync" }
        return leader.raft.answers(3) ? "answers" : "unreachable"
    }

    private var knowsItIsInSync: Bool { third.raft.isInSync(3) }

    @Test func anIdleLogIsNoLagButAnOpenConnectionIsNoAnswer() {
        pass(ticks: 200)
        #expect(standing == "caught up" && knowsItIsInSync)
        play("isolate 3")
        pass(ticks: 20)
        #expect(standing == "caught up")
        pass(ticks: 1)
        #expect(standing == "unreachable")
    }

    @Test func aLagIsATimeAndNotANumberOfEntries() {
        play("disk 3 slow", "propose 1 5000", "deliver")
        pass(ticks: 20)
        #expect(standing == "caught up")
        pass(ticks: 2)
        #expect(standing == "in sync" && knowsItIsInSync)
        pass(ticks: 84)
        #expect(standing == "answers" && !knowsItIsInSync)
        play("disk 3 fast", "deliver")
        #expect(standing == "caught up")
    }

    @Test func anOldLagIsAtMostAnEighthTooHigh() throws {
        pass(ticks: 100, proposing: true)
        play("isolate 3")
        pass(ticks: 400, proposing: true)
        let lag = leader.raft.lagTicks(of: 3)
        #expect((399...450).contains(try #require(lag)))
    }

    @Test func aMemberThatReturnsMustFirstCopyEvenAFreshBacklog() {
        play("disconnect 1 3", "propose 1 5", "deliver", "disk 3 slow", "connect 1 3", "deliver")
        #expect(standing == "answers")
        play("disk 3 fast", "deliver")
        #expect(standing == "caught up")
    }

    @Test func aNewLeaderTrustsNoMemberThatLacksItsFirstEntry() {
        play("disk 3 slow", "transfer 1 2", "deliver", "flush 3 1", "deliver")
        let new = stage.member("2")
        let seen = [new.raft.answers(3), new.raft.hasCaughtUp(3), new.raft.hasCaughtUp(1)]
        #expect(seen == [true, false, true])
    }

    @Test func aDamagedMemberHasNotCaughtUp() {
        play("damage 3 1")
        pass(ticks: 2)
        #expect(standing == "answers" && !knowsItIsInSync)
    }

    @Test func heartbeatsThatHaveWaitedInACutLinkDoNotMakeAFollowerReady() {
        play("tick 1 2")
        let late = stage.take("1>3")
        play("isolate 3", "tick 3 20", "deliver", "heal")
        late.forEach(stage.hand)
        let followed = third.raft.leader
        #expect(followed == 1 && !knowsItIsInSync)
    }
}
