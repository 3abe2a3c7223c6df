import HoldfastBytes

/// Receives the events of a client's socket. The socket must not report an event while one of its own
/// `ClientConnection` methods is running.
package protocol ClientInput: AnyObject {
    func receive(_ bytes: ByteSlice)
    /// Called when the connection has sent everything that was queued.
    func drained()
    /// Called once, when the connection is gone, even if this node has closed it.
    func connectionEnded()
}

extension ClientLink: ClientInput {
    package func connectionEnded() { hub.close(self) }
}
