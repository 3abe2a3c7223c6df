import HoldfastBytes
import HoldfastLogStore
import HoldfastRaft

/// Message from which the receiver detects whether its data is an older copy, and learns the cluster's term. A node
/// sends it on each new link before any Raft message, and again each second and with each new boot epoch.
struct BootEpochReport: Equatable, Sendable {
    /// Entries that the receiver has acknowledged, as remembered by the sender if it leads.
    struct AcknowledgedState: Equatable, Sendable {
        /// Data directory that the log records for the receiver (`NodeIdentity.incarnation`); 0 if the sender knows no
        /// acknowledgements.
        var directory: UInt64 = 0
        /// Last entry that the receiver has reported as durable. Its term is 0 if the leader has deleted the entry.
        var matched = Position.zero
        var lossCount: UInt64 = 0
    }

    /// The sender's data directory (`NodeIdentity.incarnation`).
    var directory: UInt64
    var bootEpochs: BootEpochs
    var term: Term
    /// True if the sender is an old copy itself, so that its term may be too low.
    var isOldCopy: Bool
    /// Position of the sender's last log entry.
    var last: Position
    /// Members according to the sender's log.
    var membership: Membership
    var acknowledged = AcknowledgedState()
    var isRejoining = false
    /// Position of the sender's last entry before any damage.
    var lastIntact = Position.zero
    /// See `LogStore.committed`.
    var committed = LogPoint.zero
    /// Log index of the configuration that is in force at `committed`.
    var committedConfiguration: UInt64 = 0
    /// The sender's entry at the index of the receiver's `protected` entry, with term 0 if it no longer knows the term.
    /// Zero unless the sender leads, or knows a later committed entry.
    var counterpart = Position.zero
    /// True if the sender has damage that is not just a tail: intact entries follow it, or a snapshot covers it.
    var hasInnerDamage = false
    /// See `LogStore.resumeTerm`.
    var resumeTerm: Term = 0
    /// See `Raft.protectedPosition`.
    var protected = Position.zero

    /// The last committed entry up to which the sender could supply its whole log.
    var lastIntactCommit: Position { min(committed.position, lastIntact) }
}

/// Byte layout: the fields in declaration order.
extension BootEpochReport {
    init(reading reader: inout ByteReader) throws(DecodeError) {
        self.init(
            directory: try reader.uint64(), bootEpochs: try BootEpochs(reading: &reader), term: try reader.uint64(),
            isOldCopy: try reader.flag(), last: try PeerFrame.position(&reader),
            membership: try Membership(reading: &reader),
            acknowledged: AcknowledgedState(
                directory: try reader.uint64(), matched: try PeerFrame.position(&reader),
                lossCount: try reader.uint64()),
            isRejoining: try reader.flag(), lastIntact: try PeerFrame.position(&reader),
            committed: try reader.logPoint(), committedConfiguration: try reader.uint64(),
            counterpart: try PeerFrame.position(&reader), hasInnerDamage: try reader.flag(),
            resumeTerm: try reader.uint64(), protected: try PeerFrame.position(&reader))
        guard acknowledged.lossCount < RaftMessage.limit else {
            throw .badValue("number of losses", Int64(truncatingIfNeeded: acknowledged.lossCount))
        }
    }

    func encode(into writer: inout FrameWriter) {
        writer.bytes.uint64(directory)
        bootEpochs.encode(into: &writer.bytes)
        writer.bytes.uint64(term)
        writer.bytes.uint8(isOldCopy ? 1 : 0)
        writer.position(last)
        membership.encode(into: &writer.bytes)
        writer.bytes.uint64(acknowledged.directory)
        writer.position(acknowledged.matched)
        writer.bytes.uint64(acknowledged.lossCount)
        writer.bytes.uint8(isRejoining ? 1 : 0)
        writer.position(lastIntact)
        writer.bytes.logPoint(committed)
        writer.bytes.uint64(committedConfiguration)
        writer.position(counterpart)
        writer.bytes.uint8(hasInnerDamage ? 1 : 0)
        writer.bytes.uint64(resumeTerm)
        writer.position(protected)
    }
}

extension LogPoint {
    var position: Position { Position(index: index, term: term) }
}
