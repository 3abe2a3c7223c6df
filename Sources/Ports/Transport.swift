import HoldfastBytes

/// Event on the network link to another node. It is delivered on the event loop.
package enum TransportEvent: Sendable {
    /// The link is open. The other node has proved that it belongs to this cluster, and has this id.
    case connected(NodeID)
    case disconnected(NodeID)
    /// One whole frame from the peer, without its length prefix.
    case frame(from: NodeID, ByteSlice)
}

/// Network links to the other nodes, at most one to each. Frames arrive in order, but a broken link can lose some. The
/// transport reopens broken links, and resets a link with too many queued bytes. A receiver never applies backpressure
/// by pausing its reads, because this would also delay heartbeats. Instead, a leader limits the bytes of entries that a
/// follower has not acknowledged yet (`RaftSettings.maximumInflightBytes`).
package protocol Transport: AnyObject {
    /// Sends `pieces` as one frame, without copying them. Returns false if there is no link: the frame is then dropped.
    @discardableResult func send(_ pieces: [ByteSlice], to peer: NodeID) -> Bool
    /// Whether a request or reply of this size may be forwarded for a client. False if it would delay Raft's messages.
    func hasCapacity(for bytes: Int, to peer: NodeID) -> Bool
    var deliver: ((TransportEvent) -> Void)? { get set }
}
