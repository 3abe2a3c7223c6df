import HoldfastBytes

/// Index of the *pending lists*. A pending list is an internal queue with the confirmed messages for which one queue,
/// its *target*, has no room yet. It is deleted with its target.
package struct PendingLists: Sendable {
    private static let prefix: ByteString = "room-"

    /// Topic numbers of the lists, ascending.
    private(set) var numbers: [UInt32] = []
    private var listOfTarget: [UInt32: UInt32] = [:]
    private var targetOfList: [UInt32: UInt32] = [:]

    /// Name of a target's list, for `QueueCommand.declareInternal`. The log stores it.
    package static func name(for target: UInt32) -> ByteString { "\(prefix)\(target)" }

    /// Target of the internal queue with this name; nil if that is no pending list.
    static func target(named name: ByteString) -> UInt32? {
        guard name.hasPrefix(prefix), let target = UInt32(name.dropFirst(prefix.count)) else { return nil }
        return Self.name(for: target) == name ? target : nil
    }

    func list(of target: UInt32) -> UInt32? { listOfTarget[target] }
    func target(of list: UInt32) -> UInt32? { targetOfList[list] }

    mutating func insert(_ list: UInt32, for target: UInt32) {
        numbers.append(list)
        listOfTarget[target] = list
        targetOfList[list] = target
    }

    mutating func remove(_ list: UInt32) {
        guard let target = targetOfList.removeValue(forKey: list) else { return }
        listOfTarget[target] = nil
        numbers.remove(at: numbers.lowerBound { $0 < list })
    }
}

extension Broker {
    /// Topic number of a queue's pending list; nil if the queue has never needed one.
    package func pendingList(of target: UInt32) -> UInt32? { directory.pendingLists.list(of: target) }

    /// Topic number of the queue to which a pending list belongs; nil for all other topics.
    package func target(ofPendingList list: UInt32) -> UInt32? { directory.pendingLists.target(of: list) }

    /// Number of messages in a queue's pending list.
    package func pendingCount(for target: UInt32) -> Int64 {
        pendingList(of: target).map { size(ofTopic: $0).records } ?? 0
    }
}
