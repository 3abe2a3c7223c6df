import HoldfastBytes

/// Stored messages by owner. The sizes may differ between nodes, so `apply` must not use them.
extension Broker {
    /// Principal for whom the records of a topic or queue count. Nil if there is no such topic, and for the queues of
    /// half messages, which hold the messages of all users.
    package func owner(ofRecordsIn topic: UInt32) -> Principal? {
        directory.slot(topic).flatMap { directory.topics[$0].ownerOfRecords }
    }

    package func isInternalQueue(_ topic: UInt32) -> Bool {
        directory.slot(topic).map { directory.topics[$0].isInternalQueue } ?? false
    }

    /// Adds the sizes of about `partitions` partitions to `sum`, from the topic at `position` on. Returns the position
    /// for the next call; nil after the last topic. A deletion between two calls may hide one topic from the scan.
    package func addStoredBytes(to sum: inout StoredSizes, from position: Int, partitions: Int) -> Int? {
        var position = position
        var left = partitions
        while position < directory.topics.count {
            if left <= 0 { return position }
            let topic = directory.topics[position]
            // A pending list has no owner, and counts as a part of its target.
            let list = pendingList(of: topic.number).flatMap(directory.slot)
            let bytes = topic.storedBytes - topic.spareBytes + (list.map { directory.topics[$0].storedBytes } ?? 0)
            if bytes > 0, let owner = topic.ownerOfRecords { sum.add(Int(bytes), of: topic, to: owner) }
            left -= 1 + topic.partitions.count
            position += 1
        }
        return nil
    }
}

/// Sizes of stored messages, in bytes.
package struct StoredSizes {
    /// Size of each owner's topics, queues and delay queues together.
    package private(set) var all = Tally<Principal>()
    /// Size of each owner's delay queues.
    package private(set) var delayed = Tally<Principal>()
    /// Each owner's topics and queues that have messages, without the delay queues.
    package private(set) var topics: [Principal: [(number: UInt32, bytes: Int)]] = [:]

    package init() {}

    fileprivate mutating func add(_ bytes: Int, of topic: Topic, to owner: Principal) {
        all.add(bytes, to: owner)
        if topic.isInternalQueue { return delayed.add(bytes, to: owner) }
        topics[owner, default: []].append((topic.number, bytes))
    }
}

extension Topic {
    fileprivate var storedBytes: Int64 {
        partitions.reduce(0) { $0 + ($1.logStartOffset < $1.endOffset ? $1.byteCount : 0) }
    }

    fileprivate var isInternalQueue: Bool { queue?.marks.contains(.isInternal) == true }

    fileprivate var ownerOfRecords: Principal? {
        guard let queue, isInternalQueue else { return owner }
        return DelayQueueName(queue.declaration.name.name).map { Principal(declaredBy: $0.user) }
    }
}
