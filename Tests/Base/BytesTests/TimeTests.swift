import HoldfastBytes
import Testing

@Suite struct TimeTests {
    private let longest = Duration.nanoseconds(Int64.max)
    private let mostNegative = Duration.nanoseconds(Int64.min)

    @Test func peopleReadAtMostTwoUnits() {
        let seconds = [-1, 0, 59, 60, 119, 179, 3_601, 3_660, 90_000]
        let texts = ["0 s", "0 s", "59 s", "1 min", "1 min 59 s", "2 min 59 s", "1 h", "1 h 1 min", "1 d 1 h"]
        #expect(seconds.map { Duration.seconds($0).readable } == texts)
        #expect(Duration.milliseconds(999).readable == "999 ms")
        #expect(Duration.milliseconds(1_999).readable == "1 s")
    }

    @Test func unitsAgree() {
        #expect(Duration.days(1) == .hours(24))
        #expect(Duration.hours(1) == .seconds(3_600))
        #expect(Duration.seconds(1) == .milliseconds(1_000))
        #expect(Duration.milliseconds(1) == .microseconds(1_000))
        #expect(Duration.microseconds(1) == .nanoseconds(1_000))
        #expect(Duration.milliseconds(1_500).fractional(.seconds) == 1.5)
    }

    @Test func wholeUnitsAreRoundedTowardsZero() {
        #expect(Duration.microseconds(1_999).wholeMilliseconds == 1)
        #expect(Duration.microseconds(-1_999).wholeMilliseconds == -1)
        #expect(Duration.milliseconds(999).wholeSeconds == 0)
        #expect(Duration.nanoseconds(1).millisecondsRoundedUp == 1)
        #expect(Duration.milliseconds(2).millisecondsRoundedUp == 2)
    }

    @Test func durationsSaturate() {
        #expect(Duration.milliseconds(UInt64.max) == longest)
        #expect(Duration.seconds(Int64.min) == mostNegative)
        #expect(longest + longest == longest)
        #expect(mostNegative + mostNegative == mostNegative)
        #expect(Duration.zero - mostNegative == longest)
        #expect(mostNegative - longest == mostNegative)
        #expect(longest * 2 == longest)
        #expect(longest * -2 == mostNegative)
    }

    @Test func aHugeTimeoutNeverEnds() {
        let now = Instant(sinceStart: .seconds(5))
        #expect(now + .milliseconds(Int.max) == .distantFuture)
        #expect(now + .milliseconds(-1) < now)
        #expect(Instant.zero - now == .seconds(-5))
    }

    @Test func integersAreConvertedOverTheirWholeRange() {
        #expect(Int64.max.converted(from: .milliseconds, to: .seconds) == 9_223_372_036_854_775)
        #expect(Int64(-1_999).converted(from: .milliseconds, to: .seconds) == -1)
        #expect(Int64(2).converted(from: .minutes, to: .milliseconds) == 120_000)
        #expect(UInt64.max.converted(from: .seconds, to: .milliseconds) == .max)
        #expect(Int32(-1).converted(from: .days, to: .nanoseconds) == .min)
        #expect(Int32.max.converted(from: .nanoseconds, to: .days) == 0)
    }
}
