import HoldfastAMQPWire
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastNode

/// Client connection in memory, as the gateway sees it.
final class AMQPSocket: ClientConnection {
    let clientHost: ByteString
    weak var link: ClientLink?
    /// Bytes from the gateway that the test has not taken yet.
    var received = FrameSplitter(maximumFrame: 128 << 10)
    var queuedBytes = 0
    /// Set this to hold back further output, as a full socket does.
    var writtenBytes: Int?
    var hasClientClosed = false
    private(set) var isReading = true
    private(set) var closeReason: String?
    /// Chunks that wait because the gateway does not read.
    private var unread: [ByteSlice] = []

    init(host: ByteString) { clientHost = host }

    func send(_ pieces: [StoredBytes]) { for case .memory(let slice) in pieces { received.append(slice) } }

    func close(reason: String) { closeReason = reason }

    func setReading(_ enabled: Bool) {
        isReading = enabled
        while isReading, !unread.isEmpty, let link { link.receive(unread.removeFirst()) }
    }

    /// Delivers `bytes` to the gateway in chunks, as a socket does.
    func deliver(_ bytes: ByteSlice) {
        let size = 64 << 10
        unread += stride(from: 0, to: bytes.count, by: size).map { bytes.slice($0, min(size, bytes.count - $0)) }
        setReading(isReading)
    }
}
