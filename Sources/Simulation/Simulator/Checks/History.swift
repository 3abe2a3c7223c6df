/// Records all values that producers send and consumers read, and checks them, like Jepsen's Kafka workload. Every
/// value is unique. Methods that return a `String?` return the violation, or nil.
package final class History {
    /// Unique value of a record: the producer's index, and a counter of that producer's values.
    package struct Value: Hashable, CustomStringConvertible {
        let producer: Int
        let number: Int

        package init(producer: Int, number: Int) {
            self.producer = producer
            self.number = number
        }

        init(_ encoded: UInt64) {
            producer = Int(encoded >> 32)
            number = Int(encoded & 0xffff_ffff)
        }

        var encoded: UInt64 { UInt64(producer) << 32 | UInt64(number) }
        package var description: String { "\(producer):\(number)" }
    }

    package struct Partition: Hashable, CustomStringConvertible {
        let topic: Int
        let partition: Int

        package init(topic: Int, partition: Int) {
            self.topic = topic
            self.partition = partition
        }

        package var description: String { "stream \(topic) partition \(partition)" }

        /// Checks the end offset in a response: all records acknowledged before the request must lie below it.
        package func checkResponse(end: Int64, acknowledgedBefore acknowledged: Int64) -> String? {
            if end >= acknowledged { return nil }
            return "stale read: \(self) ends at \(end), but \(acknowledged) was acknowledged before the request"
        }
    }

    private enum Outcome {
        /// Sent, but the result is unknown.
        case open
        /// Acknowledged by the leader alone (`acks=1`), so a failover may lose it.
        case acknowledgedByLeader
        /// Acknowledged at this offset; nil if the offset is unknown.
        case acknowledged(Int64?)
    }

    private struct SentValue {
        let target: Partition
        var attempts = 0
        var outcome = Outcome.open
    }

    private struct Producer {
        let isIdempotent: Bool
        var sent: [SentValue] = []
    }

    private var producers: [Producer] = []
    private struct Offsets {
        /// Value that clients have seen at each offset; nil if no client has read the offset.
        var seen: [Value?] = []
        /// One above the highest acknowledged offset.
        var acknowledgedEnd: Int64 = 0
    }

    /// Known offsets, by topic index and partition.
    private var offsets: [[Offsets]] = []
    package private(set) var acknowledgedCount = 0
    /// Number of values that the leader alone has acknowledged, and that were lost later.
    package private(set) var lostLeaderAcks = 0

    package init() {}

    // MARK: Events

    package func addProducer(isIdempotent: Bool) -> Int {
        producers.append(Producer(isIdempotent: isIdempotent))
        return producers.count - 1
    }

    /// Returns a new value for `producer` to send.
    package func invoke(producer: Int, to target: Partition) -> Value {
        producers[producer].sent.append(SentValue(target: target))
        return Value(producer: producer, number: producers[producer].sent.count - 1)
    }

    package func attempted(_ value: Value) { producers[value.producer].sent[value.number].attempts += 1 }

    package func acknowledged(_ value: Value, at offset: Int64?) -> String? {
        let sent = producers[value.producer].sent[value.number]
        if case .acknowledged(let before?) = sent.outcome, let offset, before != offset {
            return producers[value.producer].isIdempotent
                ? "\(value) was acknowledged at \(before) and again at \(offset)" : nil
        }
        let isNews = if case .acknowledged = sent.outcome { false } else { true }
        if isNews { acknowledgedCount += 1 }
        producers[value.producer].sent[value.number].outcome = .acknowledged(offset)
        guard let offset else { return nil }
        prepare(sent.target)
        let end = offsets[sent.target.topic][sent.target.partition].acknowledgedEnd
        offsets[sent.target.topic][sent.target.partition].acknowledgedEnd = max(end, offset + 1)
        return recordValue(value, at: offset, in: sent.target, "acknowledged")
    }

    package func acknowledgedByLeader(_ value: Value) {
        guard case .open = producers[value.producer].sent[value.number].outcome else { return }
        producers[value.producer].sent[value.number].outcome = .acknowledgedByLeader
    }

    package func read(_ value: Value, at offset: Int64, in target: Partition) -> String? {
        guard value.producer < producers.count, value.number < producers[value.producer].sent.count,
            producers[value.producer].sent[value.number].attempts > 0
        else { return "phantom: \(value) at \(offset) of \(target) was never sent" }
        let sent = producers[value.producer].sent[value.number]
        guard sent.target == target else { return "phantom: \(value) of \(sent.target) was read from \(target)" }
        return recordValue(value, at: offset, in: target, "read")
    }

    private func recordValue(_ value: Value, at offset: Int64, in target: Partition, _ how: String) -> String? {
        guard offset >= 0, offset < 1 << 24 else { return "\(value) was \(how) at offset \(offset)" }
        let position = Int(offset)
        prepare(target)
        let known = end(of: target)
        if known <= position {
            let missing = repeatElement(Value?.none, count: position + 1 - known)
            offsets[target.topic][target.partition].seen.append(contentsOf: missing)
        }
        if let before = offsets[target.topic][target.partition].seen[position], before != value {
            return "inconsistent offset: \(offset) of \(target) was \(before), then \(value) was \(how) there"
        }
        offsets[target.topic][target.partition].seen[position] = value
        return nil
    }

    private func prepare(_ target: Partition) {
        while offsets.count <= target.topic { offsets.append([]) }
        while offsets[target.topic].count <= target.partition { offsets[target.topic].append(Offsets()) }
    }

    private func known(_ target: Partition) -> Offsets? {
        guard target.topic < offsets.count, target.partition < offsets[target.topic].count else { return nil }
        return offsets[target.topic][target.partition]
    }

    /// One above the highest offset at which any client has seen a value.
    package func end(of target: Partition) -> Int { known(target)?.seen.count ?? 0 }

    package func acknowledgedEnd(of target: Partition) -> Int64 { known(target)?.acknowledgedEnd ?? 0 }

    // MARK: Final audit

    /// Compares the complete contents of a partition with all that clients did and saw.
    package func audit(_ target: Partition, _ log: [Value]) -> String? {
        for (offset, value) in log.enumerated() {
            if let wrong = read(value, at: Int64(offset), in: target) { return wrong }
        }
        if end(of: target) > log.count, let known = known(target)?.seen,
            let lost = known[log.count...].compactMap({ $0 }).first
        {
            return "lost: \(lost) was seen in \(target) at or above \(log.count), where the log ends now"
        }
        var found: [[Int]] = producers.map { Array(repeating: 0, count: $0.sent.count) }
        var first: [[Int]] = producers.map { Array(repeating: -1, count: $0.sent.count) }
        for (offset, value) in log.enumerated() {
            found[value.producer][value.number] += 1
            if first[value.producer][value.number] < 0 { first[value.producer][value.number] = offset }
        }
        for (number, producer) in producers.enumerated() {
            if let wrong = audit(producer, number, target, found: found[number], first: first[number], log) {
                return wrong
            }
        }
        return nil
    }

    private func audit(
        _ producer: Producer, _ number: Int, _ target: Partition, found: [Int], first: [Int], _ log: [Value]
    ) -> String? {
        var last = -1
        for (position, sent) in producer.sent.enumerated() where sent.target == target {
            let value = Value(producer: number, number: position)
            guard case .acknowledged(let offset) = sent.outcome else {
                if case .acknowledgedByLeader = sent.outcome, found[position] == 0 { lostLeaderAcks += 1 }
                if found[position] > limit(producer, sent) { return duplicate(value, found[position], target) }
                if producer.isIdempotent, first[position] >= 0 {
                    if first[position] < last { return "reordered: \(value) in \(target)" }
                    last = first[position]
                }
                continue
            }
            if found[position] == 0 { return "lost: \(value), acknowledged, is not in \(target)" }
            if let offset, log[Int(offset)] != value { return "lost: \(value) is not at \(offset) of \(target)" }
            if found[position] > limit(producer, sent) { return duplicate(value, found[position], target) }
            if first[position] < last { return "reordered: \(value) in \(target)" }
            last = first[position]
        }
        return nil
    }

    private func limit(_ producer: Producer, _ sent: SentValue) -> Int { producer.isIdempotent ? 1 : sent.attempts }

    private func duplicate(_ value: Value, _ count: Int, _ target: Partition) -> String {
        "duplicate: \(value) is in \(target) \(count) times"
    }
}
