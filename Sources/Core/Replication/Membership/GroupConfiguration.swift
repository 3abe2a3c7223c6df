import HoldfastBytes
import HoldfastRaft

/// The contents of a configuration entry: the members, a record of each, and the cluster level.
/// Payload: membership (see `Membership.encode`), record count u16. Each record: member u32, incarnation u64, then 0,
/// or 1 and the endpoint for peers, then the advertisement (see `Advertisement.encode`). Last: level u16, or 0,
/// vacancies u8, standby count u16, and each standby u32.
package struct GroupConfiguration: Hashable, Sendable {
    package let membership: Membership
    /// Details of the members, ascending by id. A member without any details is left out.
    package let records: [MemberRecord]
    /// Cluster level (feature version) that applies to all later entries; nil until the first leader has set it.
    package let level: ClusterLevel?
    /// Number of voters that were removed only to join again with a new disk. Each promotion fills one vacancy.
    package let vacancies: UInt8
    /// Learners that an operator has added, and that only an operator may promote. A standby stays in this list while
    /// it is removed to join again with a new disk.
    package let standbys: [MemberID]

    package init(
        membership: Membership, records: [MemberRecord] = [], level: ClusterLevel? = nil, vacancies: UInt8 = 0,
        standbys: [MemberID] = []
    ) {
        self.level = level
        self.vacancies = vacancies
        self.standbys = standbys
        self.membership = membership
        self.records = records.filter { membership.contains($0.id) }.sorted { $0.id < $1.id }
    }

    /// Details of `member`; an empty record if there are none.
    package func record(of member: MemberID) -> MemberRecord {
        records.first { $0.id == member } ?? MemberRecord(id: member)
    }

    /// Members that `later` no longer has. A member also counts as gone if `later` has another machine with its id.
    func members(goneBy later: GroupConfiguration) -> [MemberID] {
        (membership.voters + membership.learners).filter { member in
            let known = record(of: member).incarnation
            if known != 0 { return known != later.record(of: member).incarnation }
            // A voter becomes a learner only by leaving and joining again.
            let isDemoted = membership.voters.contains(member) && later.membership.learners.contains(member)
            return isDemoted || !later.membership.contains(member)
        }
    }

    /// Value of `standbys` after `change`. With `isReplacement`, a node has requested the change, not an operator.
    func standbys(after change: MembershipChange, isReplacement: Bool) -> [MemberID] {
        switch change {
        case .addLearner(let member) where !isReplacement: standbys.filter { $0 != member } + [member]
        case .remove(let member) where !isReplacement, .promote(let member): standbys.filter { $0 != member }
        case .addLearner, .remove, .restate, .prepareShrink: standbys
        }
    }

    func records(with record: MemberRecord) -> [MemberRecord] {
        records.filter { $0.id != record.id } + [record]
    }
}

extension GroupConfiguration {
    /// Reads a configuration. Its layout is the same at all levels, so that any build can learn the level from it.
    /// Only commit 0e4bb64e wrote another one, which `isMigrated` selects.
    package init(reading reader: inout ByteReader, isMigrated: Bool = false) throws(DecodeError) {
        let membership = try Membership(reading: &reader, isMigrated: isMigrated)
        let count = Int(try reader.uint16())
        try reader.requireElements(count, minimumSize: 15)
        var records: [MemberRecord] = []
        for _ in 0..<count {
            let record = try Self.record(&reader)
            guard membership.contains(record.id), records.last.map({ $0.id < record.id }) ?? true else {
                throw .badValue("member record of", Int64(record.id))
            }
            records.append(record)
        }
        let level = try reader.uint16()
        if isMigrated {
            guard level <= 1 else { throw .badValue("cluster level, for this program,", Int64(level)) }
            self.init(membership: membership, records: records, level: level == 0 ? nil : .migrated)
            return
        }
        let vacancies = try reader.uint8()
        var standbys: [MemberID] = []
        for _ in 0..<(try reader.uint16()) { standbys.append(try reader.uint32()) }
        self.init(
            membership: membership, records: records, level: level == 0 ? nil : ClusterLevel(rawValue: level),
            vacancies: vacancies, standbys: standbys)
    }

    /// Decodes the payload of an entry, which may be older than a migration. Such a payload is never valid in today's
    /// layout: it is too short, or claims at least 256 records for each one that it has.
    package init(decoding payload: [ByteSlice]) throws(DecodeError) {
        guard payload.count == 1 else { throw .badValue("configuration pieces", Int64(payload.count)) }
        func decode(isMigrated: Bool) throws(DecodeError) -> GroupConfiguration {
            var reader = ByteReader(payload[0])
            let configuration = try GroupConfiguration(reading: &reader, isMigrated: isMigrated)
            try reader.requireEnd()
            return configuration
        }
        do {
            self = try decode(isMigrated: false)
        } catch let refusal {
            do { self = try decode(isMigrated: true) } catch { throw refusal }
        }
    }

    private static func record(_ reader: inout ByteReader) throws(DecodeError) -> MemberRecord {
        var record = MemberRecord(id: try reader.uint32(), incarnation: try reader.uint64())
        if try reader.flag() { record.peer = try Endpoint(reading: &reader) }
        record.advertisement = try Advertisement(reading: &reader)
        return record
    }

    package func encode(into writer: inout ByteWriter) {
        membership.encode(into: &writer)
        writer.uint16(UInt16(records.count))
        for record in records {
            writer.uint32(record.id)
            writer.uint64(record.incarnation)
            writer.uint8(record.peer == nil ? 0 : 1)
            record.peer?.encode(into: &writer)
            record.advertisement.encode(into: &writer)
        }
        writer.uint16(level?.rawValue ?? 0)
        writer.uint8(vacancies)
        writer.uint16(UInt16(standbys.count))
        for standby in standbys { writer.uint32(standby) }
    }

    func encoded() -> ByteSlice {
        var writer = ByteWriter()
        encode(into: &writer)
        return writer.finish()
    }
}
