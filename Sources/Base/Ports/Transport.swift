import HoldfastBytes

/// Event on the network link to another node. It is delivered on the event loop.
package enum TransportEvent: Sendable {
    /// The link is open. The other node has proved that it belongs to this cluster, and has this id.
    case connected(NodeID)
    case disconnected(NodeID)
    /// The peer has no link, and its machine has refused a connection. So its process has exited.
    case stopped(NodeID)
    /// One whole frame from the peer, without its length prefix.
    case frame(from: NodeID, ByteSlice)
    /// Bytes of a frame have arrived, but the frame is not complete. The lane is nil if it is not known yet.
    case contact(NodeID, PeerLane?)
}

/// Network links to the other nodes, at most one to each. The frames of a lane arrive in order, and no frame passes an
/// earlier control frame. A broken link can lose frames.
///
/// The transport reopens broken links, and resets one with too many queued bytes. A receiver never applies backpressure
/// by pausing its reads, because this would also delay heartbeats. Instead, a leader limits the bytes of entries that a
/// follower has not acknowledged yet (`RaftSettings.maximumInflightBytes`).
package protocol Transport: AnyObject {
    /// Sends `pieces` as one frame, without copying them. Returns false if there is no link: the frame is then dropped.
    @discardableResult func send(_ pieces: [ByteSlice], to peer: NodeID, in lane: PeerLane) -> Bool
    /// Whether a request or reply of this size may be forwarded for a client. False if the link's queue is too full.
    func hasCapacity(for bytes: Int, to peer: NodeID) -> Bool
    /// Number of bytes that wait in a lane, and that a control frame would pass.
    func queuedBytes(to peer: NodeID, in lane: PeerLane) -> Int
    var deliver: ((TransportEvent) -> Void)? { get set }
}
