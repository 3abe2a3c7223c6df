import HoldfastBytes

package struct Topic: Sendable {
    package let number: UInt32
    package let id: TopicID
    package let name: ByteString
    /// Principal who has created the topic, and is charged for it and for all its partitions.
    package let owner: Principal
    /// Log index of the entry that created the topic, if a topic with the same name was deleted shortly before;
    /// otherwise 0. Producers that got their ids before this entry may continue their sequences in the new topic.
    let recreatedAt: UInt64
    /// Whether the topic was created because a client has asked for its metadata.
    package let isAutomatic: Bool
    /// Settings of this topic that differ from the defaults, sorted by name.
    package internal(set) var overrides: [ConfigEntry]
    package internal(set) var settings: TopicSettings
    package internal(set) var partitions: [PartitionState]
    /// State of the queue whose messages this topic stores; nil for an ordinary topic.
    package internal(set) var queue: QueueState?
    /// Topics whose records were ever copied to this topic of a group, sorted by name. Its readers need permission to
    /// read each of them.
    package internal(set) var sources: [Source] = []

    package struct Source: Equatable, Sendable {
        package let name: ByteString
        /// User who has brought the first copy, and is charged for the source.
        package let user: GroupUser
    }
}

extension Topic.Source: BinaryCodable {
    package func encode(into writer: inout ByteWriter) { writer.write(name, user) }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        name = try reader.read()
        user = try reader.read()
    }
}

extension Topic {
    static func memoryBytes(ofSource name: ByteString) -> Int { 128 + name.count }

    func encode(into snapshot: inout SnapshotWriter) {
        snapshot.writer.write(number, id, name, owner, recreatedAt, isAutomatic, overrides, sources)
        snapshot.writer.write(UInt32(partitions.count))
        for partition in partitions { partition.encode(into: &snapshot) }
    }

    init(from reader: inout ByteReader) throws(DecodeError) {
        number = try reader.read()
        id = try reader.read()
        name = try reader.read()
        owner = try reader.read()
        recreatedAt = try reader.read()
        isAutomatic = try reader.read()
        overrides = try reader.read()
        sources = try reader.read()
        // The defaults come later in the snapshot. `resolveSettings` then sets the final values.
        settings = TopicSettings(overrides)
        partitions = []
        for _ in 0..<(try reader.uint32()) { partitions.append(try PartitionState(from: &reader)) }
    }
}
