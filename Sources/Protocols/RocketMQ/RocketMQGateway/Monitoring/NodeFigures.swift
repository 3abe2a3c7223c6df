import HoldfastBytes
import HoldfastGatewayCore
import HoldfastPorts

/// The traffic of this node's RocketMQ clients, under the names of a RocketMQ broker's runtime statistics.
struct NodeFigures {
    /// Counters since the process began.
    struct Sample {
        let time: Instant
        let traffic: Traffic
        /// Number of responses with messages.
        let deliveries: UInt64
    }

    private static let interval = Duration.seconds(10)
    /// Periods of the three numbers in a rate, in intervals: 10 seconds, a minute, and 10 minutes.
    private static let periods = [1, 6, 60]
    private static let maximumSamples = 61

    let start: Instant
    /// The oldest sample comes first. The list is never empty.
    private var samples: [Sample]
    /// Days since 1970 in UTC, at the last sample.
    private var day: Int64?
    private var atMidnight = Traffic()
    private var atEarlierMidnight = Traffic()

    init(start: Instant) {
        self.start = start
        samples = [Sample(time: start, traffic: Traffic(), deliveries: 0)]
    }

    /// Keeps a sample if one is due. `wallTime` is the time since 1970.
    mutating func record(_ sample: Sample, wallTime: Duration) {
        guard isDue(at: sample.time) else { return }
        if samples.count == Self.maximumSamples { samples.removeFirst() }
        samples.append(sample)
        let today = wallTime.wholeSeconds / TrafficHistory.Window.day.maximumLength.wholeSeconds
        if let day, today > day {
            atEarlierMidnight = atMidnight
            atMidnight = sample.traffic
        }
        day = today
    }

    /// Whether `record` takes a sample of this time.
    func isDue(at time: Instant) -> Bool { time - samples[samples.count - 1].time >= Self.interval }

    /// `traffic` has the present counters.
    func values(_ traffic: Traffic) -> [(ByteString, ByteString)] {
        let pulled = rates(of: \.traffic.recordsOut)
        return [
            ("putTps", rates(of: \.traffic.recordsIn)), ("getTransferredTps", pulled),
            // RocketMQ 4 spells the name this way.
            ("getTransferedTps", pulled),
            ("getFoundTps", rates(of: \.deliveries)), ("getTotalTps", rates(of: \.deliveries)),
            ("putMessageTimesTotal", "\(traffic.recordsIn)"), ("putMessageSizeTotal", "\(traffic.bytesIn)"),
            ("putMessageAverageSize", "\(traffic.bytesIn / max(traffic.recordsIn, 1))"),
            ("msgPutTotalTodayNow", "\(traffic.recordsIn)"), ("msgGetTotalTodayNow", "\(traffic.recordsOut)"),
            ("msgPutTotalTodayMorning", "\(atMidnight.recordsIn)"),
            ("msgGetTotalTodayMorning", "\(atMidnight.recordsOut)"),
            ("msgPutTotalYesterdayMorning", "\(atEarlierMidnight.recordsIn)"),
            ("msgGetTotalYesterdayMorning", "\(atEarlierMidnight.recordsOut)"),
        ]
    }

    private func rates(of counter: (Sample) -> UInt64) -> ByteString {
        let last = samples[samples.count - 1]
        let rates = Self.periods.map { period -> String in
            let first = samples[max(samples.count - 1 - period, 0)]
            let time = max(last.time - first.time, Self.interval)
            return "\(Double(counter(last) &- counter(first)) / time.fractional(.seconds))"
        }
        return ByteString(rates.joined(separator: " "))
    }
}
