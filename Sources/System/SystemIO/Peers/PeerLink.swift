import HoldfastBytes
import HoldfastPorts

/// Connection to one other node, or the attempts to open one. For the event-loop thread only.
final class PeerLink {
    let id: NodeID
    /// Address of the other node; nil if that node is not a member (it was removed, or has not joined yet).
    var address: PeerAddress?
    /// Session of the established link; nil if the link is down.
    var session: PeerSession?
    /// Number of failed attempts to connect since the link was last up.
    var failures = 0
    /// Id of the latest connection attempt. Results of earlier attempts are ignored.
    var attempt: UInt64 = 0
    var dialer: Dialer?
    /// Session on a connection that this node has opened, during the handshake.
    var handshake: PeerSession?
    var retryTimer: TimerID?
    /// Process that was last refused because this link's session still answers.
    var secondProcess: SecondProcess?
    /// Id of a refused process that has certainly run beside another one. It gets the link only while nobody else asks.
    var cloneID: ByteSlice?
    /// Whether the peer has last refused this process, because another one answers with this node's id.
    var prefersOtherProcess = false
    /// Last problem that was reported. The same problem is not reported again.
    var lastReport: PeerReport?

    struct SecondProcess {
        let id: ByteSlice
        let host: String
        let refusedAt: Instant
        /// Number of bytes that the link's session had received by then.
        let receivedBytes: UInt64
    }

    var leadsToClone: Bool { cloneID != nil && session?.authentication.processID == cloneID }

    /// Sets `cloneID` if the session has received data after the refusal. A peer that has just rebooted is no clone.
    func detectClone() {
        guard let secondProcess, let session, session.connection.bytesReceived > secondProcess.receivedBytes else {
            return
        }
        cloneID = secondProcess.id
    }

    init(_ id: NodeID, _ address: PeerAddress?) {
        self.id = id
        self.address = address
    }
}
