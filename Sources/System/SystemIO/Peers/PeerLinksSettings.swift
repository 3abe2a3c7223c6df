import HoldfastBytes
import HoldfastPorts

/// Address at which another node accepts links from its peers.
package struct PeerAddress: Sendable, Equatable {
    package let id: NodeID
    package let host: String
    package let port: UInt16

    package init(id: NodeID, host: String, port: UInt16) {
        self.id = id
        self.host = host
        self.port = port
    }
}

package struct PeerLinksSettings: Sendable {
    /// Placeholder cluster id of a node with an empty data directory. Such a node uses its links only to look for a
    /// cluster (see `PeerLinks.onInquiry`).
    package static let noCluster = ByteSlice(utf8: "holdfast-inquiry")

    package let localID: NodeID
    /// Identity of the cluster: 16 bytes, equal on all its nodes.
    package let clusterID: ByteSlice
    /// Shared secret that peers must know. If nil, this node dials only loopback addresses, and peers must have no key.
    package let keys: KeyRing?
    package let listenHost: String
    package let listenPort: UInt16
    /// Shard number of the cluster. A peer with another number is refused, because consumers know their offsets by it.
    package var shard: UInt8 = 0
    /// Maximum size of a frame after the handshake, in bytes.
    package var maximumFrame = 64 << 20
    /// Maximum number of bytes queued for one peer. If a frame would exceed it, the link is closed.
    package var queueLimit = 128 << 20
    package var handshakeTimeout = Duration.seconds(2)
    package var minimumBackoff = Duration.milliseconds(50)
    package var maximumBackoff = Duration.seconds(1)
    /// Time without a link after which the node with the higher id also dials. Normally only the node with the lower id
    /// dials, but it never dials a removed node. A removed node must therefore dial to learn of its removal.
    package var reverseDialDelay = Duration.seconds(5)
    /// Time after the loss of a link at which the node with the higher id dials once, to learn whether the peer's
    /// process has exited. It is long enough for a running peer to reconnect first, and shorter than an election.
    package var probeDelay = Duration.milliseconds(200)
    /// Maximum number of links to non-members: nodes that were removed from the cluster or have not joined it yet.
    package var maximumNonMembers = 32
    /// If sent data is not acknowledged for this time, the link is closed (TCP_USER_TIMEOUT).
    package var unacknowledgedMilliseconds: Int32 = 5_000
    /// Minimum time after which the kernel resends a packet (TCP_RTO_MIN_US). Linux delays acknowledgements by 40 ms.
    package var retransmissionTime = Duration.milliseconds(50)
    /// Idle time before the kernel probes the other side of a link. After three lost probes, the link is closed.
    package var keepaliveSeconds: Int32 = 2
    /// Maximum number of accepted connections that have not authenticated yet.
    package var maximumUnauthenticated = 128

    package init(localID: NodeID, clusterID: ByteSlice, keys: KeyRing?, listenHost: String, listenPort: UInt16) {
        guard clusterID.count == PeerHandshake.clusterIDSize else {
            fatalError("cluster id of \(clusterID.count) bytes")
        }
        self.localID = localID
        self.clusterID = clusterID
        self.keys = keys
        self.listenHost = listenHost
        self.listenPort = listenPort
    }
}

/// Problem with a link. The same problem with the same peer is reported only once in a row.
package enum PeerReport: Sendable, Equatable {
    /// The peer refused the handshake for this reason.
    case refused(by: NodeID, reason: String)
    case refusedIncoming(address: String, reason: String)
    /// This node could not connect to the peer, or got no valid response in time.
    case dialFailed(NodeID, reason: String)
    /// An established link broke.
    case linkLost(NodeID, reason: String)
}
