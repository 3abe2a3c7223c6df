import HoldfastBytes
import HoldfastPorts
import Testing

@testable import HoldfastMonitoring

struct LoopLoadTests {
    private struct Loop {
        private(set) var load = LoopLoad()
        private var busy = Duration.seconds(500)
        private var now = Instant.zero + .seconds(500)

        init() { load.sample(busy: busy, now: now) }

        /// Takes `count` samples with this busy share. Returns for each whether the alarm is raised after it.
        mutating func run(_ count: Int, percent: Int, seconds: Int = 1) -> [Bool] {
            (0..<count).map { _ in
                busy = busy + .milliseconds(10 * percent * seconds)
                now = now + .seconds(seconds)
                load.sample(busy: busy, now: now)
                return !load.alarms(of: NodeID(2)).isEmpty
            }
        }
    }

    @Test func aBusyMinuteRaisesAnAlarmThatAdvisesBatching() throws {
        var loop = Loop()
        #expect(loop.run(60, percent: 90).firstIndex(of: true) == 59)
        let alarm = try #require(loop.load.alarms(of: NodeID(2)).first)
        #expect(alarm.code == .eventLoopBusy && alarm.level == .yellow && alarm.node == NodeID(2))
        #expect(alarm.advice.hasPrefix("Batching helps"))
    }

    @Test func burstsAndStallsRaiseNothing() {
        var loop = Loop()
        var raised = loop.run(1, percent: 100, seconds: 600)
        for _ in 0..<5 { raised += loop.run(40, percent: 100) + loop.run(20, percent: 30) }
        raised += loop.run(60, percent: 30) + loop.run(300, percent: 89)
        #expect(!raised.contains(true))
    }

    @Test func theAlarmDoesNotFlapNearItsThreshold() {
        var loop = Loop()
        #expect(loop.run(60, percent: 100).last == true)
        var raised = loop.run(10, percent: 0) + loop.run(60, percent: 100)
        for _ in 0..<3 { raised += loop.run(90, percent: 80) + loop.run(90, percent: 100) }
        #expect(!raised.contains(false))
        #expect(loop.run(16, percent: 0).firstIndex(of: false) == 15)
        #expect(!loop.run(300, percent: 85).contains(true))
    }
}
