import HoldfastBroker

/// Progress of an unfinished restore of one topic or queue. It is a hidden broker setting, so it needs no new format.
///
/// The entry with the progress comes directly before the entry with a chunk. So the topic has had either `before` or
/// `after` records. Any other number shows that a client has written to it.
struct RestoreProgress {
    private static let prefix = "holdfast.restore."

    let topic: UInt32
    /// `RestorePlan.source`.
    let source: UInt32
    var before: Int64 = 0
    var after: Int64 = 0

    /// All unfinished restores, including those whose topics are deleted.
    static func all(in broker: Broker) -> [RestoreProgress] {
        broker.configs.brokers.compactMap { entry in
            let numbers = entry.value.split(separator: " ").compactMap { Int64($0) }
            guard entry.name.hasPrefix(prefix), let topic = UInt32(entry.name.dropFirst(prefix.count)),
                numbers.count == 3
            else { return nil }
            return Self(topic: topic, source: UInt32(clamping: numbers[0]), before: numbers[1], after: numbers[2])
        }
    }

    var saving: Command { Self.command([topic], value: "\(source) \(before) \(after)") }

    /// Command that removes the progress of `topic`, and of all deleted topics.
    static func removing(_ topic: UInt32, in broker: Broker) -> Command {
        command([topic] + all(in: broker).map(\.topic).filter { !broker.hasTopic($0) }, value: nil)
    }

    private static func command(_ topics: [UInt32], value: String?) -> Command {
        let changes = topics.map { ConfigChange(name: prefix + "\($0)", value: value) }
        return .configuration(.set(.brokers, changes: changes, replacesAll: false))
    }

    static func alarms(in broker: Broker) -> [Document] {
        all(in: broker).compactMap { broker.name(ofTopic: $0.topic) }.prefix(5).map {
            [
                "code": "restore-unfinished", "text": "The restore of '\($0)' is not finished.",
                "advice": "If 'holdfast restore-topic' has ended, run it again, or delete the topic or queue.",
            ]
        }
    }
}
