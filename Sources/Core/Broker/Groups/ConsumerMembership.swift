import HoldfastBytes

/// The members of a group that uses the consumer protocol (KIP-848).
package struct ConsumerMembership: Equatable, Sendable {
    /// Epoch of the group. It grows when the members, their subscriptions or the topics change.
    package var epoch: Int32
    /// Name of the assignor that made the current assignment; empty before the first one.
    package var assignor: ByteString
    /// Members, sorted by id.
    package private(set) var members: [ConsumerMember] = []

    package init(epoch: Int32, assignor: ByteString = "") {
        self.epoch = epoch
        self.assignor = assignor
    }

    package subscript(position: Int) -> ConsumerMember {
        get { members[position] }
        set {
            guard newValue.id == members[position].id else {
                fatalError("ConsumerMembership: '\(newValue.id)' is another member")
            }
            members[position] = newValue
        }
    }

    /// True if all members use the classic protocol. The group then returns to that protocol with its next generation.
    package var isClassic: Bool { !members.isEmpty && members.allSatisfy { $0.classic != nil } }

    package func position(of id: ByteString) -> Int? {
        let slot = insertionPoint(of: id)
        return slot < members.count && members[slot].id == id ? slot : nil
    }

    /// Position of the static member with this `group.instance.id`.
    package func position(instance: ByteString) -> Int? { members.firstIndex { $0.instance == instance } }

    private func insertionPoint(of id: ByteString) -> Int { members.lowerBound { $0.id < id } }

    /// Adds the member, or replaces the member with the same id. Returns its position.
    @discardableResult package mutating func put(_ member: ConsumerMember) -> Int {
        let slot = insertionPoint(of: member.id)
        if slot < members.count, members[slot].id == member.id {
            members[slot] = member
        } else {
            members.insert(member, at: slot)
        }
        return slot
    }

    package mutating func remove(_ id: ByteString) {
        if let position = position(of: id) { members.remove(at: position) }
    }

    package mutating func apply(_ change: ConsumerMembershipChange) {
        epoch = change.epoch
        assignor = change.assignor
        if change.replacesAll { members = [] }
        for id in change.removed { remove(id) }
        for member in change.changed { put(member) }
    }
}

package struct ConsumerMember: Equatable, Sendable {
    package let id: ByteString
    /// `group.instance.id` of a static member (KIP-345); nil for other members.
    package var instance: ByteString?
    package var rack: ByteString?
    package var clientID: ByteString
    package var clientHost: ByteString
    package var rebalanceTimeoutMilliseconds: Int32
    /// Names of the topics that the member reads, sorted, without duplicates.
    package var topics: [ByteString]
    /// Regular expression. The member also reads all topics whose names match it. Nil if the member has none.
    package var pattern: ByteString?
    /// Name of the assignor that the member asks for; nil if it does not ask for one.
    package var assignor: ByteString?
    /// Last epoch of the group that the member has reached; 0 if none. The value is `staticLeaveEpoch` while a static
    /// member is temporarily away.
    package var epoch: Int32
    package var previousEpoch: Int32
    /// Partitions that the member may read, sorted.
    package var held: [PartitionKey] = []
    /// Partitions that the member must give up, but may still be reading; sorted.
    package var revoking: [PartitionKey] = []
    /// Partitions that the member will have when the rebalance is complete, sorted.
    package var target: [PartitionKey] = []
    /// Epochs in which the member got its partitions, sorted by partition (KIP-1251). A partition that is not listed
    /// counts as assigned in `epoch`. Partitions that the member has given up may still be listed.
    package var assignmentEpochs: [AssignmentEpoch] = []
    /// Metadata of a member that uses the classic protocol; nil for the consumer protocol. During a migration, a group
    /// has members of both protocols.
    package var classic: ClassicMemberMetadata?

    package static let staticLeaveEpoch: Int32 = -2

    package init(
        id: ByteString, instance: ByteString?, rack: ByteString?, clientID: ByteString, clientHost: ByteString,
        rebalanceTimeoutMilliseconds: Int32, topics: [ByteString], pattern: ByteString? = nil, assignor: ByteString?,
        epoch: Int32 = 0, previousEpoch: Int32 = 0
    ) {
        self.id = id
        self.instance = instance
        self.rack = rack
        self.clientID = clientID
        self.clientHost = clientHost
        self.rebalanceTimeoutMilliseconds = rebalanceTimeoutMilliseconds
        self.topics = topics
        self.pattern = pattern
        self.assignor = assignor
        self.epoch = epoch
        self.previousEpoch = previousEpoch
    }

    /// Approximate size in memory, in bytes. The partitions in `target` are charged up front, so that the member needs
    /// no more memory when a rebalance hands them over.
    var memoryBytes: Int {
        var bytes = 512 + id.count + clientID.count + 32 * max(target.count, held.count + revoking.count)
        bytes += (instance?.count ?? 0) + (rack?.count ?? 0) + (pattern?.count ?? 0)
        for topic in topics { bytes += 48 + topic.count }
        for offered in classic?.protocols ?? [] { bytes += 64 + offered.name.count + offered.subscription.count }
        return bytes
    }

    /// Epoch since which the member has had the partition without a break; nil if it does not have the partition.
    package func assignmentEpoch(of key: PartitionKey) -> Int32? {
        let has = { (keys: [PartitionKey]) in keys.dropFirst(keys.lowerBound { $0 < key }).first == key }
        guard has(held) || has(revoking) else { return nil }
        let listed = assignmentEpochs.dropFirst(assignmentEpochs.lowerBound { $0.key < key }).first
        return listed?.key == key ? listed?.epoch : epoch
    }
}

package struct AssignmentEpoch: Equatable, Sendable {
    package let key: PartitionKey
    package let epoch: Int32

    package init(key: PartitionKey, epoch: Int32) {
        self.key = key
        self.epoch = epoch
    }
}

/// Data that only members with the classic protocol have.
package struct ClassicMemberMetadata: Equatable, Sendable {
    package var sessionTimeoutMilliseconds: Int32
    /// Assignors that the member supports, the preferred one first.
    package var protocols: [ClassicProtocol]
    /// Version of the member's subscription. The member can read an assignment of this version.
    package var version: Int16

    package init(sessionTimeoutMilliseconds: Int32, protocols: [ClassicProtocol], version: Int16) {
        self.sessionTimeoutMilliseconds = sessionTimeoutMilliseconds
        self.protocols = protocols
        self.version = version
    }
}

package struct ClassicProtocol: Equatable, Sendable {
    package let name: ByteString
    /// The member's subscription, in the format of this assignor.
    package let subscription: ByteSlice

    package init(name: ByteString, subscription: ByteSlice) {
        self.name = name
        self.subscription = subscription
    }
}

/// Change of a `ConsumerMembership`. The coordinator writes it to the log.
package struct ConsumerMembershipChange: Equatable, Sendable {
    package let group: ByteString
    package let epoch: Int32
    package let assignor: ByteString
    /// New members, and members that have changed.
    package let changed: [ConsumerMember]
    /// Ids of members that have left.
    package let removed: [ByteString]
    /// True if `changed` has all members of the group, because the group used the classic protocol before.
    package let replacesAll: Bool

    package init(
        group: ByteString, epoch: Int32, assignor: ByteString, changed: [ConsumerMember], removed: [ByteString],
        replacesAll: Bool = false
    ) {
        self.replacesAll = replacesAll
        self.group = group
        self.epoch = epoch
        self.assignor = assignor
        self.changed = changed
        self.removed = removed
    }

    package init(group: ByteString, from old: ConsumerMembership, to new: ConsumerMembership) {
        self.init(
            group: group, epoch: new.epoch, assignor: new.assignor,
            changed: new.members.filter { member in
                old.position(of: member.id).map { old[$0] != member } ?? true
            },
            removed: old.members.map(\.id).filter { new.position(of: $0) == nil })
    }

    /// Creates the change that replaces all members by those of `new`.
    package init(group: ByteString, to new: ConsumerMembership) {
        self.init(
            group: group, epoch: new.epoch, assignor: new.assignor, changed: new.members, removed: [],
            replacesAll: true)
    }
}
