import HoldfastBytes

package enum ProducerCommand: Equatable, Sendable {
    /// Gives a producer its id and epoch. If `bumping` is the producer's current identity, the producer keeps its id
    /// and gets the next epoch. The producer gets a new id if `bumping` is nil, expired or outdated, has the last
    /// epoch, or does not belong to the command's author.
    case allocate(bumping: ProducerIdentity?)
    /// Forgets everything about idempotent producers that is older than this time (milliseconds since 1970): their ids,
    /// their state in partitions, and the names of deleted topics that they may have written to.
    case expire(before: Int64, in: SlotRange = .all)
    /// Forgets the states of an owner's producers in the partitions to which they last wrote before this time
    /// (milliseconds since 1970). The owner is near its quota. Producers with an open transaction stay.
    case evict(owner: Principal, before: Int64, in: SlotRange)
    /// Lets new ids continue at a random number. Each leader logs this before it assigns its first id, so a log
    /// that has lost its end does not assign the same ids again.
    case startSeries(random: UInt64)
    /// Expires all producer ids, and fences all transactional producers. Partitions keep their producer states.
    ///
    /// For a log whose end may be lost. A producer could otherwise commit a transaction that lacks records, or share
    /// its epoch with a successor.
    case retire
}

extension Command {
    /// Whether applying the command may assign a new producer id.
    package var mayAssignProducerID: Bool {
        switch self {
        case .producers(.allocate), .transactions(.initialize): true
        case .transactions(.end(let end)): end.producer.epoch >= Int16.max - 1
        default: false
        }
    }
}

extension ProducerCommand {
    enum Kind: UInt8 {
        case allocate = 5
        case expire = 26
        case startSeries = 150
        case retire = 159
        case evict = 172
    }

    func encode(into writer: inout ByteWriter) {
        switch self {
        case .allocate(let bumping): writer.command(Kind.allocate, bumping)
        case .expire(let time, let slots): writer.command(Kind.expire, time, slots)
        case .startSeries(let random): writer.command(Kind.startSeries, random)
        case .evict(let owner, let time, let slots): writer.command(Kind.evict, owner, time, slots)
        case .retire: writer.command(Kind.retire)
        }
    }

    init(_ kind: Kind, from reader: inout ByteReader) throws(DecodeError) {
        switch kind {
        case .allocate: self = .allocate(bumping: try reader.read())
        case .expire: self = .expire(before: try reader.read(), in: try reader.read())
        case .startSeries: self = .startSeries(random: try reader.read())
        case .evict: self = .evict(owner: try reader.read(), before: try reader.read(), in: try reader.read())
        case .retire: self = .retire
        }
    }
}
