import HoldfastBroker
import HoldfastBytes

/// Keeps the counters of the last five minutes for the active queues, so that their charts do not begin empty.
struct QueueSampler {
    static let interval = Duration.seconds(5)
    private static let maximumSamples = 61
    private static let maximumQueues = 1_000
    /// Number of samples, half a minute's worth, over which a queue must grow without a delivery to be noticed.
    private static let growthSamples = 7
    /// Number of samples over which a queue with consumers must grow to be noticed.
    private static let backlogSamples = 4

    private var series: [(queue: LeaderQueue, samples: [[Int64]])] = []

    mutating func onServed(_ queue: LeaderQueue) {
        guard !queue.alarm.isSampled, series.count < Self.maximumQueues,
            queue.traffic.counters.published + queue.traffic.counters.delivered > 0
        else { return }
        queue.alarm.isSampled = true
        series.append((queue, []))
    }

    /// Takes a sample of each queue. A queue without any change in its samples makes room for another one.
    mutating func sample(time: Int64) {
        for index in series.indices {
            let queue = series[index].queue
            let counters = queue.traffic.counters
            let counts = [counters.published, counters.delivered, counters.acked, counters.deadLettered]
            let values = [queue.messages.ready.count] + counts.map { Int64(clamping: $0) }
            series[index].samples.append([time] + values)
            guard series[index].samples.count > Self.maximumSamples else { continue }
            if series[index].samples.removeFirst().dropFirst() == values[...] { queue.alarm.isSampled = false }
        }
        series.removeAll { $0.queue.isDeleted || !$0.queue.alarm.isSampled }
    }

    /// Queues without a consumer whose messages have waited through the last samples, while more have arrived.
    var growingQueues: [LeaderQueue] {
        series.compactMap { queue, samples in
            guard queue.consumers.count == 0, !queue.isDeleted, !queue.settings.isStream,
                samples.count >= Self.growthSamples
            else { return nil }
            let old = samples[samples.count - Self.growthSamples]
            let isUnread = Int64(clamping: queue.traffic.counters.delivered) == old[3]
            return isUnread && old[1] > 0 && queue.messages.ready.count > old[1] ? queue : nil
        }
    }

    /// Queues with consumers whose backlog has grown through the last samples, and has messages from before them.
    var outgrownQueues: [LeaderQueue] {
        series.compactMap { queue, samples in
            guard !queue.isDeleted, !queue.settings.isStream, samples.count >= Self.backlogSamples else { return nil }
            let old = samples[samples.count - Self.backlogSamples]
            let delivered = Int64(clamping: queue.traffic.counters.delivered) - old[3]
            // Workers that poll with `basic.get` are no consumers, but they get deliveries.
            let isRead = queue.consumers.count > 0 || delivered > 0
            return isRead && delivered < old[1] && queue.messages.ready.count > old[1] ? queue : nil
        }
    }

    func samples(of name: QueueName) -> [[Int64]] { series.last { $0.queue.name == name }?.samples ?? [] }
}
