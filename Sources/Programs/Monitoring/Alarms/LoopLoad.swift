import HoldfastBytes
import HoldfastPorts

/// Decides whether the event loop limits the node. It gets a sample each second, so it adds no work to a turn.
struct LoopLoad {
    /// Number of samples in the average. A stall of the process makes only one sample, however long it lasts.
    private static let sampleCount = 60
    /// Average busy share at which the alarm begins, in percent.
    private static let raisingPercent = 90
    /// Average busy share below which the alarm ends, in percent.
    private static let endingPercent = 75

    private var last: (busy: Duration, at: Instant)?
    /// Busy shares of the last samples, in percent.
    private var percents = Deque<Int>()
    private var isLimit = false

    /// Adds a sample. `busy` is the total duration of the turns that have ended before `now`.
    mutating func sample(busy: Duration, now: Instant) {
        defer { last = (busy, now) }
        guard let last, now > last.at else { return }
        percents.append(Int(min(100 * (busy - last.busy).wholeNanoseconds / (now - last.at).wholeNanoseconds, 100)))
        if percents.count > Self.sampleCount { percents.removeFirst() }
        let average = percents.reduce(0, +) / Self.sampleCount
        isLimit = average >= (isLimit ? Self.endingPercent : Self.raisingPercent)
    }

    func alarms(of node: NodeID) -> [Alarm] {
        guard isLimit else { return [] }
        let text = "The event loop of node \(node) is nearly always busy, so it is limiting throughput."
        let advice =
            "Batching helps: let clients send and acknowledge more messages in each request. "
            + "More cores help only if the machine has none that are idle."
        return [Alarm(code: .eventLoopBusy, node: node, text: text, advice: advice)]
    }
}
