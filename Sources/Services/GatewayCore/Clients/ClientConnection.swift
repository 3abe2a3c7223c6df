import HoldfastBytes
import HoldfastNode

/// Network connection of one client: a real socket in `Server`, a simulated one in `Simulator` and in tests. It must
/// not report an event to its `ClientLink` while one of these methods is running.
package protocol ClientConnection: AnyObject {
    /// Queues `pieces` to be sent contiguously, after everything that was queued before.
    func send(_ pieces: [StoredBytes])
    /// Resumes or stops reading requests. While it is stopped, TCP tells the client to slow down.
    func setReading(_ enabled: Bool)
    /// Closes the connection after the queued bytes have been sent. `reason` is for the log.
    func close(reason: String)
    /// Closes the connection now, and drops the queued bytes.
    func abort(reason: String)
    /// Limits the unsent output that the operating system buffers, and stops counting it in `writtenBytes`, because a
    /// TCP reset would discard it.
    func limitUnsent()
    /// Takes the frames that are read from the socket, but that the link has not got yet.
    func takeBufferedFrames() -> [ByteSlice]
    /// Number of bytes that are queued and not yet taken by the operating system.
    var queuedBytes: Int { get }
    /// Memory that TLS needs in addition to `queuedBytes`, in bytes.
    var encryptedBytes: Int { get }
    /// Number of bytes that the operating system has taken so far; nil if the connection never drops queued bytes.
    var writtenBytes: Int? { get }
    /// Whether input has arrived that the link has not got yet. This may take a system call.
    var hasUnreadInput: Bool { get }
    /// Whether the client has closed its end, also if unread input comes first. This may take a system call.
    var hasClientClosed: Bool { get }
    /// The client's address, without the port.
    var clientHost: ByteString { get }
    /// The client's address with its port; nil if the client has no socket.
    var clientAddress: String? { get }
    /// Called when the client has logged in. The connection then lifts the limits that hold before a login.
    func loginSucceeded()
}

extension ClientConnection {
    package func abort(reason: String) { close(reason: reason) }
    package func takeBufferedFrames() -> [ByteSlice] { [] }
    package func loginSucceeded() {}
    package func limitUnsent() {}
    package var encryptedBytes: Int { 0 }
    package var writtenBytes: Int? { nil }
    package var hasUnreadInput: Bool { false }
    package var hasClientClosed: Bool { false }
    package var clientAddress: String? { nil }
}
