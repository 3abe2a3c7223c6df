import HoldfastBytes

/// Groups that have offsets or locks in each topic, so that the deletion of a topic visits only those groups.
struct GroupsByTopic: Sendable {
    private var groupsOfTopic: [UInt32: Set<ByteString>] = [:]

    init(_ groups: [GroupOffsets] = []) {
        for group in groups { add(group.name, group.offsets.lazy.map(\.key)) }
    }

    func groupCount(ofTopic topic: UInt32) -> Int { groupsOfTopic[topic]?.count ?? 0 }

    mutating func add(_ group: ByteString, _ keys: some Swift.Sequence<PartitionKey>) {
        var last: UInt32?
        for key in keys where key.topic != last {
            last = key.topic
            groupsOfTopic[key.topic, default: []].insert(group)
        }
    }

    /// Notes that a group has lost the partitions `keys`. `isKept` tells whether it still has others in a topic.
    mutating func remove(_ group: ByteString, _ keys: [PartitionKey], unless isKept: (UInt32) -> Bool = { _ in false })
    {
        var last: UInt32?
        for key in keys where key.topic != last {
            last = key.topic
            if isKept(key.topic) { continue }
            groupsOfTopic[key.topic]?.remove(group)
            if groupsOfTopic[key.topic]?.isEmpty == true { groupsOfTopic[key.topic] = nil }
        }
    }

    /// Removes a topic. Returns the positions of its groups in `table`, ascending.
    mutating func remove<Part>(topic: UInt32, of table: NameTable<Part>) -> [Int] {
        (groupsOfTopic.removeValue(forKey: topic) ?? []).compactMap(table.slot).sorted()
    }
}
