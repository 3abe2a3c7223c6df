import HoldfastBroker
import HoldfastBytes
import HoldfastKafkaGateway
import HoldfastNode
import HoldfastRecords
import HoldfastSystemIO

/// Sums over some committed offsets of a group.
struct GroupLag {
    var end: Int64 = 0
    var records: Int64 = 0
    /// Age of the oldest unread batch; nil if the age in one of the partitions is not known yet.
    var milliseconds: Int64? = 0

    static func + (left: GroupLag, right: GroupLag) -> GroupLag {
        let oldest = left.milliseconds.flatMap { age in right.milliseconds.map { max($0, age) } }
        return GroupLag(end: left.end + right.end, records: left.records + right.records, milliseconds: oldest)
    }

    var document: Document {
        ["committed": end - records, "end": end, "lag": records, "lagMilliseconds": milliseconds]
    }
}

/// Partitions of a group and their readers. A group may have very many, so another thread makes this.
private struct GroupLayout: Sendable {
    typealias Member = (id: String, document: Document, partitions: [PartitionKey])

    private let names: [UInt32: String]
    /// Sorted by the names of their topics.
    let keys: [PartitionKey]
    private(set) var owners: [PartitionKey: String] = [:]
    private(set) var members = JSONValue.null

    init(_ keys: [PartitionKey], _ members: [Member], names: [UInt32: String]) {
        self.names = names
        self.keys = Set(keys).map { (names[$0.topic] ?? "", $0) }.sorted { $0 < $1 }.map { $0.1 }
        var rows: [Document] = []
        for member in members {
            let id = member.id.abbreviated
            for key in member.partitions { owners[key] = id }
            let texts = member.document.members.map { ($0.0, $0.1.text.map { .string($0.abbreviated) } ?? $0.1) }
            rows.append(Document(texts) + ["id": id, "partitions": member.partitions.map(place)])
        }
        self.members = rows.jsonValue
    }

    func place(_ key: PartitionKey) -> Document { ["topic": names[key.topic] ?? "", "partition": key.partition] }
}

/// Reads of consumer groups. Members are those of the replicated state, so every node knows them.
extension AdminAPI {
    /// Most reads from disk at the same time, to find the size or the age of a lag.
    private static let maximumLagLookUps = 16
    private static let maximumMarkers = 100_000

    struct Place: Hashable {
        let key: PartitionKey
        let offset: Int64
    }

    func groups(_ given: inout Parameters, _ answer: @escaping Answer) throws(AdminProblem) {
        let (paging, search) = (try Paging(&given), try NameSearch(&given))
        let isByName = try given.choice("sort", "name", "lag") == "name"
        var only: UInt32?
        if let name = try given.text("topic", most: 8000) { only = try topic(named: name.description).number }
        try given.finish()
        let offsets = { [self] (name: String) in
            broker.offsets(ofGroup: name).filter { only == nil || $0.key.topic == only }
        }
        sortGroupNames { [self] names in
            list(names.count, paging) { [self] position in
                guard search.matches(names[position]) else { return nil }
                let own = offsets(names[position])
                if only != nil, own.isEmpty { return nil }
                return isByName ? 0 : own.reduce(0) { $0 + (lag(behind: $1) ?? 0) }
            } row: { [self] position in
                guard let group = broker.group(named: names[position]) else { return nil }
                let own = offsets(group.name)
                let topics = Set(own.map { $0.key.topic }).sorted().prefix(10).compactMap(broker.name(ofTopic:))
                let counts: Document = ["members": group.memberCount, "partitions": own.count, "topics": topics]
                return listing(of: group) + counts + lag(of: own).document
            } then: { [self] total, rows in
                send(["total": total, "groups": rows], answer)
            }
        }
    }

    /// Calls `done` with the names of all groups. Another thread sorts them.
    func sortGroupNames(_ done: @escaping ([String]) -> Void) {
        replica.compute({ [names = broker.groupNames] in Set(names).sorted() }, done)
    }

    func group(_ given: inout Parameters, _ answer: @escaping Answer) throws(AdminProblem) {
        let (name, paging) = (try given.required("name"), try Paging(&given))
        try given.finish()
        guard let group = broker.group(named: name) else {
            throw AdminProblem(404, "not-found", "there is no group '\(name)'")
        }
        let (members, offsets) = (members(of: group), broker.offsets(ofGroup: name))
        let head = listing(of: group) + ["assignor": group.membership?.assignor ?? group.generation.protocolName ?? ""]
        let keys = offsets.map { $0.key } + members.flatMap { $0.partitions }
        var names: [UInt32: String] = [:]
        var sum = GroupLag()
        scans.run(keys.indices) { [self] position in
            names[keys[position].topic] = broker.name(ofTopic: keys[position].topic)
            if position < offsets.count, let lag = lag(of: offsets[position]) { sum = sum + lag }
        } then: { [self] in
            replica.compute({ [names] in GroupLayout(keys, members, names: names) }) { [self] layout in
                let progress = layout.keys[paging.rows(of: layout.keys.count)].map { key in
                    layout.place(key) + self.progress(key, offsets.offset(of: key)) + ["member": layout.owners[key]]
                }
                let rest: Document = ["members": layout.members, "total": layout.keys.count, "progress": progress]
                send(head + sum.document + rest, answer)
            }
        }
    }

    private func progress(_ key: PartitionKey, _ committed: CommittedOffset?) -> Document {
        let lag = committed.map { self.lag(of: [$0]) }
        return [
            "committed": committed?.offset, "end": broker.partition(key)?.endOffset ?? 0, "lag": lag?.records,
            "lagMilliseconds": lag?.milliseconds, "committedAt": committed?.committedAt,
        ]
    }

    private func listing(of group: ConsumerGroup) -> Document {
        let kind = group.membership == nil ? group.generation.protocolType : "consumer"
        return ["name": group.name.abbreviated, "state": server.kafka.state(of: group), "protocol": kind.abbreviated]
    }

    private func members(of group: ConsumerGroup) -> [GroupLayout.Member] {
        guard let membership = group.membership else {
            return group.generation.members.map {
                let document: Document = ["instance": $0.instance, "client": $0.clientID, "host": $0.clientHost]
                return ($0.id, document, server.kafka.partitions(inAssignment: $0.assignment))
            }
        }
        return membership.members.map {
            let held = $0.held.filter { broker.hasTopic($0.topic) }
            return ($0.id, ["instance": $0.instance, "client": $0.clientID, "host": $0.clientHost], held)
        }
    }

    /// Number of offsets between a committed offset and the partition's end; nil if there is no such partition.
    ///
    /// A consumer commits the offset after its last record. In a transactional topic a marker is there, which does not
    /// count: otherwise the group would seem to fall behind whenever the producers pause.
    func lag(behind offset: CommittedOffset) -> Int64? {
        guard let partition = broker.partition(offset.key) else { return nil }
        let next = max(offset.offset, partition.logStartOffset)
        guard next < partition.endOffset else { return 0 }
        return partition.endOffset - next - (isMarker(Place(key: offset.key, offset: next)) ? 1 : 0)
    }

    /// If the batch is not in memory, this begins to read it for the next caller, and returns false.
    private func isMarker(_ place: Place) -> Bool {
        if let known = markers[place] { return known }
        var ranges: [StoredRange] = []
        _ = replica.reader.locate(place.key, from: place.offset, maximumBytes: 0, into: &ranges)
        guard let range = ranges.first, range.length == RecordBatch.markerBytes, lagLookUps < Self.maximumLagLookUps
        else { return false }
        if markers.count >= Self.maximumMarkers { markers = [:] }
        lagLookUps += 1
        replica.reader.read(range) { [self] batch in
            lagLookUps -= 1
            markers[place] = batch.map { RecordBatchFields($0).isControl }
        }
        return markers[place] ?? false
    }

    private func lag(of offsets: [CommittedOffset]) -> GroupLag {
        offsets.compactMap(lag(of:)).reduce(GroupLag(), +)
    }

    /// Nil if there is no such partition.
    func lag(of offset: CommittedOffset) -> GroupLag? {
        guard let records = lag(behind: offset), let end = broker.partition(offset.key)?.endOffset else { return nil }
        let age = records > 0 ? age(ofBatchAt: end - records, offset.key) : 0
        return GroupLag(end: end, records: records, milliseconds: age)
    }

    /// Age in milliseconds. If the index is on disk, this begins to read it for the next caller, and returns nil.
    private func age(ofBatchAt offset: Int64, _ key: PartitionKey) -> Int64? {
        var ranges: [StoredRange] = []
        let outcome = replica.reader.locate(key, from: offset, maximumBytes: 0, into: &ranges)
        if case .missing(let place) = outcome, lagLookUps < Self.maximumLagLookUps {
            lagLookUps += 1
            replica.reader.loadRows(key, at: place) { [self] _ in lagLookUps -= 1 }
        }
        // Records without a timestamp have -1.
        return ranges.first.map { $0.maxTimestamp < 0 ? 0 : max(server.loop.wallMilliseconds - $0.maxTimestamp, 0) }
    }
}
