import HoldfastAccess
import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastNode
import HoldfastPorts

/// Finds the offset at which a group's first member begins, for `GroupCommand.begin`. Only the leader's memory has this
/// table.
///
/// 1. A member asks for its group's offset, and gets none.
/// 2. It lists an offset of the partition, as its `auto.offset.reset` says. That request names no group, and comes on
///    another connection, so only the client's user, host and id match.
/// 3. The first fetch of the partition on that connection shows which of the listed offsets it has chosen.
///
/// Some clients fetch on another connection, or from a follower. For them, step 2 logs the end as a tentative start.
///
/// If several such clients begin at once, all their groups get the lowest start. A start that is too low repeats
/// records, but one that is too high would skip them.
struct FirstStarts {
    private struct Key: Hashable {
        let partition: PartitionKey
        let client: ConsumerStarts.Client
    }

    private struct Observation {
        var groups: [ByteString] = []
        /// Number of the groups' first fetches that are still expected.
        var missing = 0
        var askedAt = Instant.zero
        /// Number of connections that have listed the first offset, and have not fetched yet.
        var undecided = 0

        /// A fetch that was taken for the member's may have been another client's. So later ones count for a moment.
        func isOpen(now: Instant) -> Bool { now - askedAt < (missing > 0 ? .seconds(60) : .seconds(2)) }
    }

    private static let maximumCount = 50_000
    /// Maximum number of groups in one observation, and for one client.
    private static let maximumSharing = 16
    private static let maximumNameBytes = 255

    private var observations: [Key: Observation] = [:]
    /// Groups whose offsets each client has read or committed.
    private var groupsOfClient: [ConsumerStarts.Client: [ByteString]] = [:]
    private var firstRecentTopic: UInt32 = 0
    private var lastSample: (time: Instant, nextTopic: UInt32) = (.zero, 0)

    mutating func onNoOffset(in partition: PartitionKey, group: ByteString, client: ConsumerStarts.Client, now: Instant)
    {
        if observations.count >= Self.maximumCount { observations = Self.thinned(observations, user: \.client.user) }
        let key = Key(partition: partition, client: client)
        var observation = observations[key].flatMap { $0.missing > 0 && $0.isOpen(now: now) ? $0 : nil } ?? .init()
        if !observation.groups.contains(group) {
            observation.groups = observation.groups.suffix(Self.maximumSharing - 1) + [group]
            observation.missing += 1
        }
        observation.askedAt = now
        observations[key] = observation
    }

    /// Notes that a connection has listed the first offset.
    mutating func onListedStart(in partition: PartitionKey, client: ConsumerStarts.Client) {
        observations[Key(partition: partition, client: client)]?.undecided += 1
    }

    /// Groups for which the client may be listing an offset.
    func waitingGroups(in partition: PartitionKey, client: ConsumerStarts.Client, now: Instant) -> [ByteString] {
        observations[Key(partition: partition, client: client)].flatMap { $0.isOpen(now: now) ? $0.groups : nil } ?? []
    }

    /// Time at which the client has last got no offset in the partition.
    func askedAt(in partition: PartitionKey, client: ConsumerStarts.Client) -> Instant {
        observations[Key(partition: partition, client: client)]?.askedAt ?? .zero
    }

    /// Returns whether another connection may be the member's, and may still begin at the first offset.
    mutating func onFirstFetch(in partition: PartitionKey, client: ConsumerStarts.Client, after listing: Listing)
        -> Bool
    {
        let key = Key(partition: partition, client: client)
        observations[key]?.missing -= 1
        if listing.hasStart { observations[key]?.undecided -= 1 }
        return observations[key]?.undecided ?? 0 > 0
    }

    /// Whether a topic was created in the last 10 to 20 minutes. That is longer than clients need to notice it.
    func isRecent(topic: UInt32) -> Bool { topic >= firstRecentTopic }

    mutating func tick(now: Instant, nextTopic: UInt32) {
        guard now >= lastSample.time + .minutes(10) else { return }
        firstRecentTopic = lastSample.nextTopic
        lastSample = (now, nextTopic)
    }

    mutating func onUse(of group: ByteString, by client: ConsumerStarts.Client) {
        if group.count > Self.maximumNameBytes || groups(usedBy: client).contains(group) { return }
        if groupsOfClient.count >= Self.maximumCount { groupsOfClient = Self.thinned(groupsOfClient, user: \.user) }
        groupsOfClient[client] = groups(usedBy: client).suffix(Self.maximumSharing - 1) + [group]
    }

    func groups(usedBy client: ConsumerStarts.Client) -> [ByteString] { groupsOfClient[client] ?? [] }

    /// The table without the rows of the user who has the most.
    private static func thinned<Row, Value>(_ table: [Row: Value], user: (Row) -> UInt64) -> [Row: Value] {
        let counts = Dictionary(table.keys.map { (user($0), 1) }, uniquingKeysWith: +)
        let largest = counts.max { ($0.value, $0.key) < ($1.value, $1.key) }?.key
        return table.filter { user($0.key) != largest }
    }
}

/// The offsets that a connection has listed before its first fetch of a partition.
struct Listing: Equatable {
    /// Groups that were waiting for their start.
    var groups: [ByteString]
    /// Time at which the last of them had got no offset.
    var askedAt = Instant.zero
    var hasStart = false
    /// The end of the partition, if that was listed.
    var end: Int64?
}

/// A connection's progress in a partition.
enum ReadingStage: Equatable {
    /// Maximum number of stages that a connection keeps.
    static let maximumCount = 20_000

    case listed(Listing)
    case fetching
    /// Its last fetch was below the log start.
    case overtaken
}

/// Partitions for which one connection has got no offset, while its group had the same members.
struct UnstartedPartitions {
    let group: ByteString
    let round: Int64
    let isMember: Bool
    var keys: Set<PartitionKey> = []
}

extension KafkaSession {
    /// The start of a running group that has no offset in the partition; nil if its consumer chooses one. Call
    /// `logFirstStarts` after the request's last partition.
    func loggedStart(of record: GroupRecord, _ group: ConsumerGroup, round: Int64, in key: PartitionKey) -> Int64? {
        if unstarted?.group != group.name || unstarted?.round != round {
            unstarted = UnstartedPartitions(group: group.name, round: round, isMember: isMember(of: group))
        }
        if !record.hasBegun(in: key), unstarted?.isMember == true {
            // The consumer has waited for this topic. Its client may need minutes to notice a new one.
            if key.topic >= firstNewTopic, gateway.firstStarts.isRecent(topic: key.topic),
                let count = view.partitionCount(ofTopic: key.topic)
            {
                let start = GroupStart(key: key, offset: 0, partitionCount: UInt32(count))
                unloggedStarts[group.name, default: []].append(start)
                return 0
            }
            if unstarted?.keys.insert(key).inserted == true {
                gateway.firstStarts.onNoOffset(in: key, group: group.name, client: fingerprint, now: gateway.hub.now)
            }
        }
        // As in Kafka, the consumer that has chosen the start sees no offset before its first commit.
        if unstarted?.keys.contains(key) == true { return nil }
        return record.loggedStart(in: key, now: gateway.hub.agreedMilliseconds)
    }

    /// Call this for each partition of a ListOffsets request, and `logFirstStarts` after the last.
    func observeListing(of timestamp: Int64, in key: PartitionKey, _ state: PartitionState) {
        guard stages[key] != .fetching, stages[key] != .overtaken else { return }
        let groups = gateway.firstStarts.waitingGroups(in: key, client: fingerprint, now: gateway.hub.now)
        if groups.isEmpty { return }
        var listing = if case .listed(let earlier) = stages[key] { earlier } else { Listing(groups: []) }
        listing.groups = groups
        listing.askedAt = gateway.firstStarts.askedAt(in: key, client: fingerprint)
        if timestamp == -1, listing.end == nil, let count = view.partitionCount(ofTopic: key.topic) {
            let start = GroupStart(
                key: key, offset: state.lastStableOffset, partitionCount: UInt32(count), isTentative: true)
            for group in groups { unloggedStarts[group, default: []].append(start) }
        }
        if timestamp == -1 { listing.end = listing.end ?? state.lastStableOffset }
        if timestamp == -2, !exchange(&listing.hasStart, with: true) {
            gateway.firstStarts.onListedStart(in: key, client: fingerprint)
        }
        setStage(.listed(listing), in: key)
    }

    /// Call this for each partition of a fetch on the leader, and `logFirstStarts` after the last.
    func observeFirstStart(at offset: Int64, in key: PartitionKey, _ state: PartitionState) {
        let old = stages[key]
        let new: ReadingStage = offset < state.logStartOffset ? .overtaken : .fetching
        if old == new { return }
        setStage(new, in: key)
        guard case .listed(let listing) = old, offset <= state.endOffset,
            let count = view.partitionCount(ofTopic: key.topic)
        else { return }
        let isDoubtful = gateway.firstStarts.onFirstFetch(in: key, client: fingerprint, after: listing)
        // The application may have moved on from the first offset. That seek is not the group's start.
        let isEarliest = isDoubtful || listing.hasStart && offset < listing.end ?? .max
        let start = GroupStart(
            key: key, offset: isEarliest ? state.logStartOffset : offset, partitionCount: UInt32(count))
        for group in listing.groups { unloggedStarts[group, default: []].append(start) }
    }

    private func setStage(_ stage: ReadingStage, in key: PartitionKey) {
        if stages.count >= ReadingStage.maximumCount, stages[key] == nil { stages = [:] }
        stages[key] = stage
    }

    func logFirstStarts() {
        guard !unloggedStarts.isEmpty else { return }
        let all = exchange(&unloggedStarts, with: [:]).sorted { $0.key < $1.key }
        // No client waits for the outcome. If a start is not logged, the group's next consumer chooses one.
        gateway.hub.submit(all.map { .groups(.begin(group: $0.key, starts: $0.value)) }, for: permissions) { _ in }
    }

    /// Offset that answers a request for the partition's end, if that is the reset of a group which is not new to the
    /// topic, and would skip records; nil otherwise. Call this before `observeListing`.
    func takeResetOffset(in key: PartitionKey, _ state: PartitionState) -> Int64? {
        if takeReset(in: key, state) { return state.logStartOffset }
        if let stage = stages[key] {
            let askedAt = gateway.firstStarts.askedAt(in: key, client: fingerprint)
            guard case .listed(let listing) = stage, listing.askedAt != askedAt else { return nil }
        }
        let groups = gateway.firstStarts.waitingGroups(in: key, client: fingerprint, now: gateway.hub.now)
        let due = groups.compactMap(view.record).filter { !$0.hasBegun(in: key) }.compactMap {
            $0.expectedStart(in: key)
                ?? $0.loggedStart(in: key, now: gateway.hub.agreedMilliseconds, withTentative: true)
        }
        return due.min().flatMap { $0 < state.lastStableOffset ? max($0, state.logStartOffset) : nil }
    }

    /// Whether retention has passed this connection, and a group of its client.
    private func takeReset(in key: PartitionKey, _ state: PartitionState) -> Bool {
        guard stages[key] == .overtaken, view.rules.keepsGroupPositions else { return false }
        stages[key] = .fetching
        let joined = view.groups(readingTopic: key.topic).filter(isMember).map(\.name)
        return (gateway.firstStarts.groups(usedBy: fingerprint) + joined).contains { name in
            let record = view.record(ofGroup: name)
            let offset =
                record?.position(in: key)?.offset ?? record?.loggedStart(in: key, now: gateway.hub.agreedMilliseconds)
            return offset ?? .max < state.logStartOffset
        }
    }

    /// Whether the group has a member with this client's host and id.
    private func isMember(of group: ConsumerGroup) -> Bool {
        let host: ByteString = "/\(link.client.host)"
        let name = link.summary.name ?? ""
        func isOwn(_ memberHost: ByteString, _ id: ByteString) -> Bool {
            memberHost == host && id.clipped(to: ClientSummary.maximumNameBytes) == name
        }
        return group.membership?.members.contains { isOwn($0.clientHost, $0.clientID) }
            ?? group.generation.members.contains { isOwn($0.clientHost, $0.clientID) }
    }
}
