import HoldfastBytes
import HoldfastLogStore
import HoldfastRaft

/// Raft's `LogReport`, with the data from which the receiver derives its `ReportEvidence`.
struct PeerReport: Equatable, Sendable {
    var log: LogReport
    /// The sender's data directory (`NodeIdentity.incarnation`).
    var directory: UInt64
    var bootEpochs: BootEpochs
    /// Data directory that has made the acknowledgements in `log`, according to the sender's configuration.
    var receiversDirectory: UInt64 = 0
    /// Chain checksum of the entry `log.committed`; 0 if unknown.
    var committedChain: UInt64 = 0
    /// Log index of the configuration that is in force at `log.committed`.
    var committedConfiguration: UInt64 = 0
}

/// Byte layout: the fields in declaration order.
extension PeerReport {
    init(reading reader: inout ByteReader) throws(DecodeError) {
        self.init(
            log: try LogReport(reading: &reader), directory: try reader.uint64(),
            bootEpochs: try BootEpochs(reading: &reader), receiversDirectory: try reader.uint64(),
            committedChain: try reader.uint64(), committedConfiguration: try reader.uint64())
    }

    func encode(into writer: inout FrameWriter) {
        log.encode(into: &writer)
        writer.bytes.uint64(directory)
        bootEpochs.encode(into: &writer.bytes)
        for number in [receiversDirectory, committedChain, committedConfiguration] { writer.bytes.uint64(number) }
    }
}

/// Byte layout: term, membership, last entry, and then the other fields in declaration order. The trust is a flag for
/// an old copy and `LogStore.lossTerm`. A flag precedes `acknowledged`.
extension LogReport {
    fileprivate init(reading reader: inout ByteReader) throws(DecodeError) {
        self.init(
            term: try reader.uint64(), membership: try Membership(reading: &reader),
            last: try PeerFrame.position(&reader))
        generation = try Generation(reading: &reader)
        decisionTicks = Int(try reader.uint32())
        formerVoters = try Membership.members(&reader)
        trust = LogTrust(isOldCopy: try reader.flag(), lossTerm: try reader.uint64())
        hasLeader = try reader.flag()
        lastIntact = try PeerFrame.position(&reader)
        committed = try PeerFrame.position(&reader)
        protected = try PeerFrame.position(&reader)
        hasStrandedEntries = try reader.flag()
        counterpart = try PeerFrame.position(&reader)
        guard try reader.flag() else { return }
        acknowledged = Acknowledged(matched: try PeerFrame.position(&reader), lossCount: try reader.uint64())
    }

    fileprivate func encode(into writer: inout FrameWriter) {
        writer.bytes.uint64(term)
        membership.encode(into: &writer.bytes)
        writer.position(last)
        for byte in generation.encoded { writer.bytes.uint8(byte) }
        writer.bytes.uint32(UInt32(clamping: decisionTicks))
        Membership.encode(formerVoters, into: &writer.bytes)
        writer.bytes.uint8(trust == .oldCopy ? 1 : 0)
        writer.bytes.uint64(trust.lossTerm ?? 0)
        writer.bytes.uint8(hasLeader ? 1 : 0)
        for position in [lastIntact, committed, protected] { writer.position(position) }
        writer.bytes.uint8(hasStrandedEntries ? 1 : 0)
        writer.position(counterpart)
        writer.bytes.uint8(acknowledged == nil ? 0 : 1)
        guard let acknowledged else { return }
        writer.position(acknowledged.matched)
        writer.bytes.uint64(acknowledged.lossCount)
    }
}

extension LogTrust {
    /// Creates the value that `LogStore.isOldCopy` and `LogStore.lossTerm` describe.
    init(isOldCopy: Bool, lossTerm: Term) {
        switch lossTerm {
        case _ where isOldCopy: self = .oldCopy
        case 0: self = .intact
        case .max: self = .rolledBack
        default: self = .lostTail(upTo: lossTerm)
        }
    }
}

/// Byte layout: number u32, term u64, base index u64 and term u64, count u8, and each member u32.
extension Generation {
    init(reading reader: inout ByteReader) throws(DecodeError) {
        let number = try reader.uint32()
        let term = try reader.uint64()
        let base = try PeerFrame.position(&reader)
        let count = try reader.uint8()
        guard count <= Self.maximumMembers else { throw .badValue("members of the generation", Int64(count)) }
        var members: [MemberID] = []
        for _ in 0..<count { members.append(try reader.uint32()) }
        self.init(number: number, term: term, base: base, members: members)
    }

    /// Reads the generation that `log` has stored.
    init(of log: LogStore) throws(NodeError) {
        var reader = ByteReader(ByteSlice(log.generation))
        do {
            self = log.generation.isEmpty ? .first : try Generation(reading: &reader)
        } catch {
            throw .log(.stateDamaged(path: DataDirectory.groupDirectory, what: "the generation is invalid: \(error)"))
        }
    }

    var encoded: [UInt8] {
        var writer = ByteWriter()
        writer.uint32(number)
        for value in [term, base.index, base.term] { writer.uint64(value) }
        writer.uint8(UInt8(members.count))
        for member in members { writer.uint32(member) }
        return writer.withWrittenBytes { Array($0) }
    }
}

extension LogPoint {
    var position: Position { Position(index: index, term: term) }
}
