import HoldfastBroker
import HoldfastBytes

/// Encodes an error for the calling node: a code, a list of strings, and a list of numbers.
extension OperationError: BinaryCodable {
    private typealias Parts = (code: UInt8, texts: [ByteString], numbers: [Int64])

    /// Errors without values. Their code is 100 plus their position, so new ones go to the end.
    private static let plain: [OperationError] =
        [
            .unknownTopic, .emptyGroupName, .notLeader, .timedOut, .writesBlocked, .notEnoughReplicas,
            .notEnoughReplicasAfterAppend, .unreadable,
        ]
        + [
            BrokerError.unknownTopic, .unknownPartition, .invalidTopicID, .severalIdempotentBatches,
            .transactionMismatch, .unreadableRecords, .invalidTransactionState, .unknownTransaction, .producerFenced,
            .concurrentTransactions, .transactionTooLarge, .duplicateSequence, .unknownGroup,
            .groupNotEmpty, .offsetsExhausted, .topicIsQueue, .queueFull, .unknownExchange, .exchangeInUse, .entryFull,
            .staleReplacement, .originalInTransaction, .virtualHostDeleted, .topicIsFIFO, .recordsAreRedriven,
            .topicIsImporting, .topicIsNotImporting,
        ].map(OperationError.refused)

    private var parts: Parts {
        if let position = Self.plain.firstIndex(of: self) { return (100 + UInt8(position), [], []) }
        if case .reservedTopic(let reason) = self { return (0, [ByteString(reason)], []) }
        guard case .refused(let error) = self else { return Self.unreadable.parts }
        return switch error {
        case .topicExists(let name): (1, [name], [])
        case .invalidTopicName(let name, _): (2, [name], [])
        case .topicNameCollision(let name, let existing): (3, [name, existing], [])
        case .invalidPartitionCount(let count, let limit): (4, [], [Int64(count), Int64(limit)])
        case .partitionCountNotLarger(let current, let requested): (5, [], [Int64(current), Int64(requested)])
        case .exhausted(let resource, let limit, let isQuota):
            (isQuota ? 7 : 6, [], [Int64(limit), Int64(resource.rawValue)])
        case .unknownConfig(let name): (8, [name], [])
        case .invalidConfig(let name, let value, let expected): (9, [name, value, ByteString(expected)], [])
        case .duplicateConfig(let name): (10, [name], [])
        case .messageTooLarge(let size, let limit): (11, [], [Int64(size), Int64(limit)])
        case .headersTooLarge(let size, let limit): (12, [], [Int64(size), Int64(limit)])
        case .timestampOutOfRange(let timestamp, let now, let at): (13, [], [timestamp, now] + at.map { Int64($0) })
        case .keyMissing(let at): (14, [], at.map { Int64($0) })
        case .invalidProducerEpoch(let current): (15, [], [Int64(current)])
        case .outOfOrderSequence(let expected): (16, [], expected.map { [Int64($0)] } ?? [])
        case .offsetOutOfRange(let start, let end): (17, [], [start, end])
        case .tooMany(let things, let limit): (18, [ByteString(things)], [Int64(limit)])
        case .levelTooLow(let needed, let current): (19, [], [Int64(needed.rawValue), Int64(current.rawValue)])
        case .offsetMismatch(let expected, let found): (20, [], [expected, found])
        case .shardUnreachable(let shard, let topic): (21, [topic], [Int64(shard)])
        case .tooManyIDs(let limit): (70, [], [Int64(limit)])
        case .notAllowed(let type): (80, [], [Int64(type.rawValue)])
        // Only `invalidBatch` is left. The nodes build the batches themselves, so its details help no client.
        default: Self.refused(.unreadableRecords).parts
        }
    }

    package func encode(into writer: inout ByteWriter) {
        let parts = parts
        writer.write(parts.code, parts.texts, parts.numbers)
    }

    /// Decodes an error. A code from a later build becomes `unreadable`.
    package init(from reader: inout ByteReader) throws(DecodeError) {
        let parts: Parts = (try reader.read(), try reader.read(), try reader.read())
        if Self.plain.indices.contains(Int(parts.code) - 100) {
            self = Self.plain[Int(parts.code) - 100]
        } else if parts.code == 0 {
            self = .reservedTopic(reason: parts.texts.first?.description ?? "")
        } else {
            self = Self.refusal(parts).map(OperationError.refused) ?? .unreadable
        }
    }

    private static func refusal(_ parts: Parts) -> BrokerError? {
        let texts = parts.texts + ["", "", ""]
        let numbers = parts.numbers + [0, 0]
        let name = texts[0]
        let first = Int(numbers[0])
        let second = Int(numbers[1])
        let positions = parts.numbers.map { Int32(clamping: $0) }
        return switch parts.code {
        case 1: .topicExists(name: name)
        case 2: .invalidTopicName(name, TopicName.invalidReason(of: name) ?? .character)
        case 3: .topicNameCollision(name: name, existing: texts[1])
        case 4: .invalidPartitionCount(first, limit: second)
        case 5: .partitionCountNotLarger(current: first, requested: second)
        case 6, 7:
            Resource(rawValue: UInt8(clamping: second)).map { .exhausted($0, limit: first, isQuota: parts.code == 7) }
        case 8: .unknownConfig(name: name)
        case 9: .invalidConfig(name: name, value: texts[1], expected: texts[2].description)
        case 10: .duplicateConfig(name: name)
        case 11: .messageTooLarge(size: first, limit: second)
        case 12: .headersTooLarge(size: first, limit: second)
        case 13: .timestampOutOfRange(timestamp: numbers[0], now: numbers[1], at: Array(positions.dropFirst(2)))
        case 14: .keyMissing(at: positions)
        case 15: .invalidProducerEpoch(current: Int16(clamping: first))
        case 16: .outOfOrderSequence(expected: positions.first)
        case 17: .offsetOutOfRange(logStart: numbers[0], end: numbers[1])
        case 18: .tooMany(name.description, limit: first)
        case 19:
            .levelTooLow(
                needed: ClusterLevel(rawValue: .init(clamping: first)),
                current: ClusterLevel(rawValue: .init(clamping: second)))
        case 20: .offsetMismatch(expected: numbers[0], found: numbers[1])
        case 21: .shardUnreachable(first, topic: name)
        case 70: .tooManyIDs(limit: first)
        case 80: AclResourceType(rawValue: UInt8(clamping: first)).map(BrokerError.notAllowed)
        default: nil
        }
    }
}
