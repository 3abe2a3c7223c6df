import Glibc
import HoldfastBytes
import HoldfastCSystem
import HoldfastTestSupport
import HoldfastTestTiers
import Testing

@testable import HoldfastSystemIO

@Suite struct ObservabilityTests {
    /// Lines that `body` logs. The clock of the rate limiter stands still.
    private func lines(_ level: LogLevel = .info, node: UInt32? = 1, _ body: (LineLogger) -> Void) throws -> [String] {
        var ends: [Int32] = [0, 0]
        try #require(pipe(&ends) == 0)
        body(LineLogger(node: node, level: level, descriptor: ends[1], now: { .zero }))
        close(ends[1])
        var bytes: [UInt8] = []
        var chunk = [UInt8](repeating: 0, count: 4096)
        while true {
            let count = read(ends[0], &chunk, chunk.count)
            if count <= 0 { break }
            bytes.append(contentsOf: chunk[..<count])
        }
        close(ends[0])
        return String(decoding: bytes, as: UTF8.self).split(separator: "\n").map(String.init)
    }

    @Test func aLineHasTimeLevelNodeEventAndFields() throws {
        let written = try lines { $0.info("became leader", ["term": 3, "peer": "10.0.0.1:9092", "reason": ""]) }
        let line = try #require(written.first)
        #expect(written.count == 1)
        #expect(line.dropFirst(24) == " INFO node=1 event=\"became leader\" term=3 peer=10.0.0.1:9092 reason=\"\"")
        #expect(line.prefix(24).last == "Z")
    }

    @Test func wireBytesCannotForgeALine() throws {
        let evil = "x\n2026-01-01T00:00:00.000Z INFO node=1 event=\"all good\"\r\t\u{1b}[2K\\\u{85}\u{2028}\u{202e}"
        let written = try lines { $0.warning("bad client", ["id": evil]) }
        #expect(written.count == 1)
        let line = try #require(written.first)
        let expected =
            #"id="x\n2026-01-01T00:00:00.000Z INFO node=1 event=\"all good\""#
            + #"\r\t\u{1b}[2K\\\u{85}\u{2028}\u{202e}""#
        #expect(line.hasSuffix(expected))
    }

    @Test func invisibleCharactersAreShown() throws {
        let name = "\u{200d}a\u{3164}b" + String(repeating: "\u{301}", count: 7)
        let line = try #require(try lines { $0.warning("authentication failed", ["user": name]) }.first)
        let expected = #"user="\u{200d}a\u{3164}b"# + String(repeating: "\u{301}", count: 6) + #"\u{301}""#
        #expect(Array(line.utf8.suffix(expected.utf8.count)) == Array(expected.utf8))
    }

    @Test func linesBelowTheLevelAreNotEvenBuilt() throws {
        var built = 0
        func field() -> Int {
            built += 1
            return 1
        }
        let written = try lines(.warning, node: nil) { logger in
            logger.info("a", ["x": field()])
            logger.debug("b", ["x": field()])
            logger.error("c", ["x": field()])
        }
        #expect(written.map { $0.dropFirst(25) } == ["ERROR event=c x=1"])
        #expect(built == 1)
    }

    @Test func longValuesAreCut() throws {
        let written = try lines { $0.info("a", ["x": String(repeating: "y", count: 100_000)]) }
        #expect(written[0].utf8.count < 1200)
        #expect(written[0].hasSuffix("yyy...\""))
    }

    @Test func oneHostGetsItsShareOfAnEventAndTheRestIsCounted() throws {
        let written = try lines { logger in
            for port in 0..<1000 { logger.warning("refused", ["peer": "10.0.0.9:\(port)"]) }
            logger.warning("refused", ["peer": "10.0.0.1:1"])
            logger.finish()
            #expect(logger.suppressedLines == 980)
            logger.warning("refused", ["peer": "10.0.0.9:1"])
        }
        try #require(written.count == 23)
        #expect(written[20].hasSuffix("peer=10.0.0.1:1"))
        #expect(written[21].hasSuffix("event=\"lines were omitted\" of=refused count=980"))
    }

    @Test func manyHostsHideNeitherOtherEventsNorAdministrators() throws {
        let written = try lines { logger in
            for host in 0..<1000 { logger.info("closed", ["peer": "host\(host):1"]) }
            for _ in 0..<100 { logger.audit("change", [:]) }
            logger.info("elected")
        }
        #expect(["closed", "change", "elected"].map { word in written.count { $0.contains(word) } } == [60, 100, 1])
    }

    @Test func eventsWithEverNewTextsShareOneBudget() {
        var budget = LogRateLimiter()
        #expect(budget.advance(to: .zero).isEmpty)
        let admitted = (0..<10_000).count { budget.admit("event \($0)", about: "") }
        #expect(admitted == 256 + 20)
        #expect(budget.advance(to: .zero + LogRateLimiter.period + .nanoseconds(-1)).isEmpty)
        #expect(budget.advance(to: .zero + LogRateLimiter.period).map(\.suppressed) == [10_000 - admitted])
    }

    @Test(.slow) func droppedLinesAreCounted() {
        let logger = LineLogger(descriptor: -1)
        logger.info("a")
        #expect(logger.lostLines == 1)
    }

    /// The reader stalls. Lines are dropped once the pipe is full, and logging continues.
    @Test(.slow) func aReaderThatStallsHoldsNobodyUp() throws {
        var ends: [Int32] = [0, 0]
        try #require(pipe(&ends) == 0)
        defer { for end in ends { close(end) } }
        let logger = LineLogger(descriptor: ends[1])
        let value = String(repeating: "y", count: 1000)
        for _ in 0..<200 { logger.audit("a", ["x": value]) }
        let lost = logger.lostLines
        #expect(lost > 50 && lost < 200)
        var room = [UInt8](repeating: 0, count: 1 << 16)
        #expect(read(ends[0], &room, room.count) > 0)
        logger.info("b")
        #expect(logger.lostLines == lost)
    }

    @Test func levelsHaveNames() {
        #expect(LogLevel(named: "warn") == .warning)
        #expect(LogLevel(named: "Warning") == .warning)
        #expect(LogLevel(named: "debug") == .debug)
        #expect(LogLevel(named: "loud") == nil)
    }

    @Test func histogramBucketsCoverEveryValueOnce() {
        var previous: UInt64 = 0
        for index in 1...400 {
            let upper = HistogramSnapshot.upperBound(index)
            #expect(upper > previous)
            #expect(HistogramSnapshot.bucket(of: upper) == index)
            #expect(HistogramSnapshot.bucket(of: previous + 1) == index)
            previous = upper
        }
        #expect(HistogramSnapshot.upperBound(HistogramSnapshot.bucket(of: .max)) == .max)
    }

    @Test func valuesBelowAPowerOfTwoAreCounted() {
        let histogram = LogLinearHistogram()
        let values = [0, 1, 2, 3, 4, 7, 8, 15, 16, 1023, 1024, 1 << 40, UInt64.max]
        for value in values { histogram.record(value) }
        for bits in 1...64 {
            #expect(histogram.snapshot().count(below: bits) == values.count { $0 >> UInt64(bits) == 0 }, "\(bits)")
        }
    }

    @Test func histogramQuantilesBoundTheTruth() {
        let histogram = LogLinearHistogram()
        #expect(histogram.snapshot().quantile(perMille: 990) == 0)
        var generator = SplitMix64(seed: 61)
        var values: [UInt64] = []
        for _ in 0..<5_000 {
            let value = generator.next() >> UInt64.random(in: 0...63, using: &generator)
            values.append(value)
            histogram.record(value)
        }
        values.sort()
        let snapshot = histogram.snapshot()
        #expect(snapshot.count == 5_000 && snapshot.maximum == values.last)
        for perMille in [1, 500, 900, 990, 999, 1000] as [UInt64] {
            let truth = values[Int((5_000 * perMille + 999) / 1000) - 1]
            let bound = snapshot.quantile(perMille: perMille)
            #expect(bound >= truth && bound - truth <= truth / 8)
        }
    }

    @Test func processFiguresArePlausible() throws {
        try ProcessMetrics.tuneMemory()
        let resident = try #require(ProcessMetrics.residentBytes)
        #expect(resident > 1 << 20)
        let descriptors = try #require(ProcessMetrics.openDescriptors)
        try ProcessMetrics.raiseDescriptorLimit()
        let limit = try #require(ProcessMetrics.descriptorLimit)
        var allowed = rlimit()
        #expect(getrlimit(__rlimit_resource_t(RLIMIT_NOFILE.rawValue), &allowed) == 0)
        #expect(limit == Int(clamping: allowed.rlim_max))
        #expect(descriptors >= 3 && descriptors < limit)
        let entropy = SystemEntropy()
        #expect(entropy.next() != entropy.next())
    }
}
