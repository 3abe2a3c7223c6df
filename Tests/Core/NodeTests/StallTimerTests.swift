import Testing

@testable import HoldfastReplication

@Suite struct StallTimerTests {
    @Test func readsThatFinishDoNotHideOneThatHangs() {
        var timer = StallTimer()
        timer.onSubmitted(1, at: 0)
        timer.onSubmitted(2, at: 0)
        timer.onFinished(1, at: 1)
        for tick in 3...100 {
            timer.onSubmitted(UInt64(tick), at: tick)
            timer.onFinished(UInt64(tick), at: tick)
        }
        #expect(timer.stalledTicks(at: 100) == 99)
        timer.onFinished(2, at: 100)
        #expect(timer.stalledTicks(at: 200) == 0)
    }

    @Test func aLongQueueThatMovesIsNoStall() {
        var timer = StallTimer()
        for token in 1...100 as ClosedRange<UInt64> { timer.onSubmitted(token, at: 0) }
        for tick in 1...100 {
            #expect(timer.stalledTicks(at: tick) == 1)
            timer.onFinished(UInt64(tick), at: tick)
        }
    }
}
