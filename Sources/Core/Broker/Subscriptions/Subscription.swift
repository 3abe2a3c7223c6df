import HoldfastBytes

/// Progress of one group in one topic, if all members read the same partitions and acknowledge messages individually.
/// Kafka calls this a share group (KIP-932), and RocketMQ calls it pop.
///
/// A *redrive* returns dead letters to the group: their original offsets become unsettled again, and the dead letters
/// are deleted. A *commit* is an ordinary offset commit by the same group.
package struct Subscription: Equatable, Sendable {
    /// Protocol of the latest consumers. It decides the defaults of the group's settings.
    package enum Kind: UInt8, Sendable, BinaryCodable {
        case kafka, rocketMQ

        /// Prefix of the names of the settings that are meant for this protocol.
        package var settingPrefix: ByteString { self == .kafka ? "share." : "holdfast." }
    }

    /// Whether the group consumes through the subscription or through committed offsets.
    enum Status: UInt8, Sendable, BinaryCodable {
        /// A commit has moved a position, and no consumer of the subscription has come since.
        case inactive
        case active
        /// Committed offsets have replaced the subscription. It stays until it has no redriven messages.
        case ending
    }

    /// Progress in one partition. An offset below `next` is settled unless it has an attempt.
    package struct Position: Equatable, Sendable {
        package let partition: UInt32
        /// First offset that was never delivered.
        package internal(set) var next: Int64 = 0
        package internal(set) var attempts = AttemptTable()
        /// Offset after the last redriven message. A redrive is logged as an attempt whose count is 0.
        package internal(set) var redrivenEnd: Int64 = 0
        /// Offset at which the subscription has begun, or up to which a commit has settled the messages since.
        package internal(set) var committed: Int64 = 0
        /// Whether the group has committed an offset since the last `SubscriptionStep`. That offset is then the group's
        /// position.
        package internal(set) var isCommitNewer = false
        /// Number of offsets that were deleted before they were settled.
        package internal(set) var missed: Int64 = 0

        /// Offset below which all messages are settled. Kafka calls it the share-partition start offset.
        package var firstUnsettled: Int64 { attempts.ranges.first?.offsets.lowerBound ?? next }
        /// Whether nothing was delivered or committed since the subscription was made or reset.
        package var isUnused: Bool { next == committed && attempts.isEmpty && !isCommitNewer }
        /// Whether an unsettled message may come from a redrive, which has deleted its dead letter.
        var hasRedriven: Bool { attempts.ranges.first?.offsets.lowerBound ?? .max < redrivenEnd }

        /// Keeps the unsettled redriven messages of `old` that a reset skips, so that the leader can dead-letter them
        /// again. An offset commit by a consumer that is not a member of the group also counts as a reset.
        mutating func keepRedriven(of old: Position) {
            for attempt in old.attempts.parts(in: 0..<min(old.redrivenEnd, next)) { attempts.set(attempt) }
            if attempts.isEmpty { return }
            redrivenEnd = min(old.redrivenEnd, next)
            isCommitNewer = true
        }
    }

    /// Log index of the entry that has made or reset the subscription.
    package let id: UInt64
    package let group: ByteString
    package let topic: UInt32
    package internal(set) var kind: Kind
    /// Principal whose consumer or request has made the subscription.
    package let owner: Principal
    /// Positions, sorted by partition. A partition that was added later has none before its first delivery.
    package internal(set) var positions: [Position]
    var status = Status.active
    /// Log index of the last commit that has moved a position; 0 if there was none.
    package internal(set) var lastCommit: UInt64 = 0

    package var isActive: Bool { status == .active }
    var hasRedriven: Bool { positions.contains(where: \.hasRedriven) }

    package subscript(partition: UInt32) -> Position {
        let slot = positions.lowerBound { $0.partition < partition }
        let isStored = slot < positions.count && positions[slot].partition == partition
        return isStored ? positions[slot] : Position(partition: partition)
    }

    package func hasPosition(_ partition: UInt32) -> Bool {
        positions.dropFirst(positions.lowerBound { $0.partition < partition }).first?.partition == partition
    }

    /// Index of the partition in `positions`. The position is added if it is missing.
    mutating func slot(of partition: UInt32) -> Int {
        let slot = positions.lowerBound { $0.partition < partition }
        if slot == positions.count || positions[slot].partition != partition {
            positions.insert(Position(partition: partition), at: slot)
        }
        return slot
    }

    private static let deadLetterPrefix: ByteString = ".DLQ."

    /// Name of the topic with the group's dead letters: `.DLQ.<group>`, with '.' for each '%' as in RocketMQ's topics.
    /// A name that has dots itself follows `.DLQ..`, so that `a.b` and `a%b` do not share a topic. In a name that no
    /// topic can have, illegal characters become '_', and a hash follows.
    package static func deadLetterTopic(ofGroup group: ByteString) -> ByteString {
        let hasDots = group.contains(ascii: ".")
        let name: ByteString =
            hasDots ? "\(deadLetterPrefix).\(group)" : "\(deadLetterPrefix)\(group.replacing("%", with: "."))"
        if TopicName.invalidReason(of: name) == nil, Self.group(ofDeadLetterTopic: name) == group { return name }
        var digest = StateDigest()
        digest.add(ByteSlice(group))
        let legal = group.prefix(200).map { TopicName.isLegal($0) ? $0 : UInt8(ascii: "_") }
        return "\(deadLetterPrefix).\(ByteString(legal)).\(String(digest.value, radix: 16))"
    }

    /// The group whose access rules apply to a dead-letter topic; nil for other topics.
    package static func group(ofDeadLetterTopic name: ByteString) -> ByteString? {
        guard name.hasPrefix(deadLetterPrefix) else { return nil }
        let rest = name.dropFirst(deadLetterPrefix.count)
        if rest.hasPrefix("."), rest.dropFirst().contains(ascii: ".") { return rest.dropFirst() }
        return rest.replacing(".", with: "%")
    }
}

extension Subscription.Position: BinaryCodable {
    package func encode(into writer: inout ByteWriter) {
        writer.write(missed, committed, isCommitNewer)
        writer.write(partition, next, redrivenEnd)
        attempts.encode(into: &writer, hasTokens: true)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        missed = try reader.nonNegative()
        committed = try reader.read()
        isCommitNewer = try reader.read()
        partition = try reader.read()
        next = try reader.read()
        redrivenEnd = try reader.read()
        attempts = try AttemptTable(from: &reader, hasTokens: true)
        guard 0...max(next, 0) ~= committed else { throw .badValue("committed offset", committed) }
        if next < attempts.ranges.last?.offsets.upperBound ?? 0 { throw .badValue("next offset", next) }
    }
}

extension Subscription: BinaryCodable {
    package func encode(into writer: inout ByteWriter) {
        writer.write(id, group, topic, kind, owner, positions)
        writer.write(status, lastCommit)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        id = try reader.read()
        group = try reader.read()
        topic = try reader.read()
        kind = try reader.read()
        owner = try reader.read()
        positions = try reader.read()
        status = try reader.read()
        lastCommit = try reader.read()
        if !positions.isAscending({ $0.partition < $1.partition }) { throw .badValue("order of partitions", 0) }
    }
}
