import HoldfastBytes
import HoldfastPorts

/// Receives the events of one connection, on the event-loop thread. `Connection` never calls the handler from inside
/// `send`, `close` or `resumeReading`, but always later.
package protocol ConnectionHandler: AnyObject {
    /// Delivers one frame without its length, or the next bytes in mode `raw`. `bytes` keeps the whole receive buffer
    /// in memory. To keep a small part for long, copy it with `detached`.
    func connection(_ connection: Connection, received bytes: ByteSlice)
    /// Called exactly once, even if the owner itself has closed the connection. No other call follows.
    func connectionClosed(_ connection: Connection, reason: CloseReason)
    /// Called when the other side has closed or reset the connection, and all its input is delivered. The handler may
    /// pause reading and return true. The connection then stays open until reading resumes.
    func connectionPostponesEnd(_ connection: Connection) -> Bool
    /// The operating system has taken all queued output.
    func connectionDrained(_ connection: Connection)
    /// Shows the first byte before any input is delivered, if the settings have `reportsFirstByte`.
    func connection(_ connection: Connection, beginsWith byte: UInt8)
    /// Only with `isPeer`: bytes have arrived, and the last frame among them is not complete.
    func connectionReceivedPart(_ connection: Connection)
    /// Only with `isPeer`: returns the next output when all queued output is written; empty if there is none. It is
    /// written in the same turn, so that long turns of the event loop do not limit the throughput.
    func nextOutput(for connection: Connection) -> [ByteSlice]
}

extension ConnectionHandler {
    package func connection(_ connection: Connection, beginsWith byte: UInt8) {}
    package func connectionPostponesEnd(_ connection: Connection) -> Bool { false }
    package func connectionReceivedPart(_ connection: Connection) {}
    package func nextOutput(for connection: Connection) -> [ByteSlice] { [] }
}

package enum CloseReason: Equatable, Sendable {
    case closedByPeer
    case closedLocally(String)
    /// The stream cannot be split into frames.
    case badFrame(FrameError)
    /// A socket call failed, for example a reset by the other side.
    case failed(SystemError)
    /// A file range could not be read.
    case fileFailed(DiskError)
}

extension CloseReason: CustomStringConvertible {
    package var description: String {
        switch self {
        case .closedByPeer: "closed by the other side"
        case .closedLocally(let reason): reason
        case .badFrame(let error): "\(error)"
        case .failed(let error): "\(error)"
        case .fileFailed(let failure): "a log file of its unread response is deleted or unreadable: \(failure)"
        }
    }
}

/// Form in which a connection delivers its input.
package enum ReceiveMode: Sendable, Equatable {
    /// Frames with a four-byte big-endian length in front. `maximum` is the maximum length.
    case frames(maximum: Int)
    /// Bytes as they arrive.
    case raw
}

package struct ConnectionSettings: Sendable {
    package var receive: ReceiveMode
    /// Size of the receive buffer for small frames, in bytes. Only a peer keeps one while it is idle.
    package var receiveBuffer = 64 * 1024
    /// Maximum number of bytes to read at once, before other connections are served.
    package var readBudget = 1 << 20
    /// Maximum number of bytes to write at once, before other connections are served.
    package var writeBudget = 4 << 20
    /// SO_SNDBUF and SO_RCVBUF, in bytes; 0 leaves them to the operating system.
    package var kernelBuffers = 0
    /// Whether this is a link to another node. Its output is written after the output to clients (`FlushOrder`).
    package var isPeer = false
    /// Whether input waits for a later turn of the event loop when this turn has taken too long. Client ports set this.
    package var yieldsWhenBusy = false
    /// Whether the handler may choose another protocol when it sees the first byte.
    package var reportsFirstByte = false
    /// Time after which a `Listener` closes a connection whose other machine answers no packet.
    var silenceLimit = Duration.seconds(4 * Connection.keepaliveSeconds)

    package init(receive: ReceiveMode) { self.receive = receive }
}
