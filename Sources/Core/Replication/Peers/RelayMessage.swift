import HoldfastBytes
import HoldfastPorts

/// Message of the relay, which carries streams of bytes between a node's `LeaderProxy` and the leader. Layout: kind u8,
/// then the fields in declaration order.
package enum RelayMessage: Equatable {
    /// Asks the leader of `term` to serve a stream. The leader accepts with `credit`, or refuses with `close`.
    /// `lane` names the purpose of the stream.
    case open(stream: UInt64, term: UInt64, lane: String)
    /// Next bytes of the stream. The receiver gets them as one slice.
    case bytes(stream: UInt64, [ByteSlice])
    /// Allows the receiver to send `count` more bytes of the stream.
    case credit(stream: UInt64, count: UInt32)
    /// Ends the stream. The receiver drops the bytes that it still holds.
    case close(stream: UInt64, reason: String)
    /// Acknowledges that the sender has received `count` more bytes, over all streams together. Used for flow control
    /// of the link.
    case arrived(count: UInt32)

    /// Stream that the message belongs to; nil if it concerns the whole link.
    package var stream: UInt64? {
        switch self {
        case .open(let stream, _, _), .bytes(let stream, _), .credit(let stream, _), .close(let stream, _): stream
        case .arrived: nil
        }
    }
}

/// Sequence number of a message in one direction of a stream, from 0. The receiver uses it to detect lost, duplicated
/// and reordered messages. It wraps around.
package struct RelayPosition: RawRepresentable, Equatable {
    package let rawValue: UInt32

    package init(rawValue: UInt32) { self.rawValue = rawValue }

    package static var first: Self { Self(rawValue: 0) }

    package var next: Self { Self(rawValue: rawValue &+ 1) }
}

extension RelayMessage {
    private enum Kind: UInt8 {
        case open = 1
        case bytes, credit, close, arrived
    }

    func encode(into writer: inout FrameWriter) {
        func begin(_ kind: Kind, _ stream: UInt64? = nil) {
            writer.bytes.uint8(kind.rawValue)
            if let stream { writer.bytes.uint64(stream) }
        }
        switch self {
        case .open(let stream, let term, let lane):
            begin(.open, stream)
            writer.bytes.uint64(term)
            writer.bytes.longText(lane)
        case .bytes(let stream, let pieces):
            begin(.bytes, stream)
            for piece in pieces { writer.payload(piece) }
        case .credit(let stream, let count):
            begin(.credit, stream)
            writer.bytes.uint32(count)
        case .close(let stream, let reason):
            begin(.close, stream)
            writer.bytes.longText(reason)
        case .arrived(let count):
            begin(.arrived)
            writer.bytes.uint32(count)
        }
    }

    init(reading reader: inout ByteReader) throws(DecodeError) {
        let rawKind = try reader.uint8()
        switch Kind(rawValue: rawKind) {
        case .open: self = .open(stream: try reader.uint64(), term: try reader.uint64(), lane: try reader.longText())
        case .bytes: self = .bytes(stream: try reader.uint64(), [try reader.bytes(reader.remaining)])
        case .credit: self = .credit(stream: try reader.uint64(), count: try reader.uint32())
        case .close: self = .close(stream: try reader.uint64(), reason: try reader.longText())
        case .arrived: self = .arrived(count: try reader.uint32())
        case nil: throw .badValue("relay message kind", Int64(rawKind))
        }
    }
}

/// Receiver of the relay messages from other nodes.
package protocol RelayReceiver: AnyObject {
    func receive(_ message: RelayMessage, at position: RelayPosition, from peer: NodeID)
    /// Called when the link to `peer` has broken. Messages may be lost in both directions.
    func onDisconnected(_ peer: NodeID)
}
