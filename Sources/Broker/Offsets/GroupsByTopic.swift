import HoldfastBytes

/// Groups that have committed offsets in each topic, so that the deletion of a topic visits only those groups.
struct GroupsByTopic: Sendable {
    private var groupsOfTopic: [UInt32: Set<ByteString>] = [:]

    init(_ groups: [GroupOffsets] = []) {
        for group in groups { add(group.name, group.offsets) }
    }

    mutating func add(_ group: ByteString, _ offsets: [CommittedOffset]) {
        var last: UInt32?
        for offset in offsets where offset.key.topic != last {
            last = offset.key.topic
            groupsOfTopic[offset.key.topic, default: []].insert(group)
        }
    }

    /// Notes that a group has lost the offsets of `keys`, and still has those in `kept`.
    mutating func remove(_ group: ByteString, _ keys: [PartitionKey], keeping kept: [CommittedOffset] = []) {
        var last: UInt32?
        for key in keys where key.topic != last {
            last = key.topic
            if kept.contains(topic: key.topic) { continue }
            groupsOfTopic[key.topic]?.remove(group)
            if groupsOfTopic[key.topic]?.isEmpty == true { groupsOfTopic[key.topic] = nil }
        }
    }

    /// Removes a topic. Returns the positions of its groups in `table`, ascending.
    mutating func remove(topic: UInt32, of table: NameTable<GroupOffsets>) -> [Int] {
        (groupsOfTopic.removeValue(forKey: topic) ?? []).compactMap(table.slot).sorted()
    }
}
