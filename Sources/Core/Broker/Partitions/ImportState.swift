import HoldfastBytes

/// Progress of the verification in a partition that `holdfast import kafka` is copying.
package struct ImportCheckpoint: Equatable, Sendable {
    package let key: PartitionKey
    /// Offset below which the copy has been compared with a second reading of the source.
    package let verifiedEnd: Int64
    /// The source's leader epoch at `verifiedEnd`; -1 if it has none.
    package let sourceEpoch: Int32

    package init(key: PartitionKey, verifiedEnd: Int64, sourceEpoch: Int32) {
        self.key = key
        self.verifiedEnd = verifiedEnd
        self.sourceEpoch = sourceEpoch
    }
}

/// State of the import into a partition.
package enum ImportState: Equatable, Sendable {
    /// The import is running. See `ImportCheckpoint`.
    case verified(end: Int64, sourceEpoch: Int32)
    /// The records before `end` are imported. `time` is that of the cutover, in milliseconds since 1970.
    case opened(end: Int64, time: Int64)
}

extension PartitionState {
    /// End of the imported records after a cutover; otherwise 0.
    var importedEnd: Int64 { if case .opened(let end, _) = importState { end } else { 0 } }
}

extension BrokerState {
    /// Ignores the checkpoints of topics that were opened or deleted since the proposal.
    mutating func store(_ checkpoints: [ImportCheckpoint]) {
        for checkpoint in checkpoints where directory.isImporting(checkpoint.key.topic) {
            _ = directory.update(checkpoint.key) {
                $0.importState = .verified(
                    end: min(checkpoint.verifiedEnd, $0.endOffset), sourceEpoch: checkpoint.sourceEpoch)
            }
        }
    }

    /// Notes where the imported records end, if the topic has just been opened.
    mutating func noteCutover(ofTopicAt slot: Int, replacing old: TopicSettings) {
        guard level.rules.remembersImports, old.isImporting, !directory.topics[slot].settings.isImporting else {
            return
        }
        let topic = directory.topics[slot].number
        let time = clock
        for partition in directory.topics[slot].partitions.indices {
            _ = directory.update(PartitionKey(topic: topic, partition: UInt32(partition))) {
                $0.importState = .opened(end: $0.endOffset, time: time)
            }
        }
    }
}

extension ImportCheckpoint: BinaryCodable {
    package func encode(into writer: inout ByteWriter) { writer.write(key, verifiedEnd, sourceEpoch) }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        self.init(key: try reader.read(), verifiedEnd: try reader.nonNegative(), sourceEpoch: try reader.read())
    }
}

extension ImportState: BinaryCodable {
    package func encode(into writer: inout ByteWriter) {
        switch self {
        case .verified(let end, let epoch): writer.write(false, end, epoch)
        case .opened(let end, let time): writer.write(true, end, time)
        }
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        let isOpened: Bool = try reader.read()
        let end: Int64 = try reader.nonNegative()
        self =
            isOpened ? .opened(end: end, time: try reader.read()) : .verified(end: end, sourceEpoch: try reader.read())
    }
}
