import Glibc
import HoldfastBytes
import HoldfastCSystem
import HoldfastPorts
import HoldfastTestSupport
import Testing

@testable import HoldfastSystemIO

/// Real time after which a test gives up waiting for a condition.
let waitLimit = Duration.seconds(60)

/// Timeout for the code under test that ends no wait of a test.
let unreachedTimeout = Duration.hours(1)

extension EventLoop {
    /// Returns a loop whose clock moves only in `turn(_:until:)`, by at most 2 ms in each turn.
    ///
    /// A timeout therefore takes many turns, and cannot expire because the test's thread was descheduled.
    static func withManualClock() throws -> EventLoop {
        let loop = try EventLoop()
        loop.manualTime = loop.now
        return loop
    }
}

/// Runs turns of the loop until `condition` holds; false if it does not within `waitLimit`.
func turn(_ loop: EventLoop, until condition: () -> Bool) -> Bool {
    let (limit, step) = (SystemClock.now + waitLimit, Duration.milliseconds(2))
    while !condition() {
        let start = SystemClock.now
        if start > limit { return false }
        loop.turn(maximumWait: step)
        loop.manualTime? += min(SystemClock.now - start, step)
    }
    return true
}

/// Waits for a condition that needs no turn of the test's loop; false if it does not hold within `waitLimit`.
func waitUntil(_ condition: () -> Bool) -> Bool {
    let limit = SystemClock.now + waitLimit
    while !condition() {
        if SystemClock.now > limit { return false }
        sched_yield()
    }
    return true
}

extension Connection {
    /// Whether the kernel has begun to probe the other side's full window. It sends nothing more until that side reads.
    var isProbingFullWindow: Bool {
        var (info, size) = (tcp_info(), socklen_t(MemoryLayout<tcp_info>.size))
        getsockopt(descriptor, Int32(IPPROTO_TCP), TCP_INFO, &info, &size)
        return info.tcpi_backoff > 0 && info.tcpi_unacked == 0
    }

    /// Number of bytes that have arrived in the socket and are not read yet, up to 64.
    var unreadBytes: Int {
        var bytes = [UInt8](repeating: 0, count: 64)
        return max(recv(descriptor, &bytes, bytes.count, Int32(MSG_PEEK)), 0)
    }
}

/// Temporary directory that is removed with this object.
final class TemporaryDirectory {
    let path: String

    init() {
        var template = Array("/tmp/holdfast-systemio-XXXXXX".utf8CString)
        guard let made = mkdtemp(&template) else { preconditionFailure("mkdtemp: errno \(errno)") }
        path = String(cString: made)
    }

    deinit { Self.removeTree(path) }

    private static func removeTree(_ path: String) {
        guard let stream = opendir(path) else { return }
        while let entry = readdir(stream) {
            let name = withUnsafeBytes(of: entry.pointee.d_name) { raw in
                String(decoding: raw.prefix { $0 != 0 }, as: UTF8.self)
            }
            if name == "." || name == ".." { continue }
            let child = path + "/" + name
            if entry.pointee.d_type == UInt8(DT_DIR) { removeTree(child) } else { unlink(child) }
        }
        closedir(stream)
        rmdir(path)
    }
}

/// Frame with `body`, behind its four-byte length.
func framed(_ body: [UInt8]) -> [UInt8] { withUnsafeBytes(of: UInt32(body.count).bigEndian) { Array($0) } + body }

/// Handler that records all its events.
final class Recorder: ConnectionHandler {
    var frames: [[UInt8]] = []
    var bytes: [UInt8] = []
    var keepsFrames = true
    var drained = 0
    var closed: CloseReason?
    var closeCalls = 0
    var connection: Connection?
    var onFrame: ((Connection, ByteSlice) -> Void)?

    func connection(_ connection: Connection, received slice: ByteSlice) {
        if keepsFrames { frames.append(slice.array) } else { slice.withUnsafeBytes { bytes.append(contentsOf: $0) } }
        onFrame?(connection, slice)
    }

    func connectionClosed(_ connection: Connection, reason: CloseReason) {
        closed = reason
        closeCalls += 1
    }

    func connectionDrained(_ connection: Connection) { drained += 1 }
}

/// Listener on loopback with a recorder for each connection.
final class TestServer {
    let loop: EventLoop
    private(set) var recorders: [Recorder] = []
    private(set) var listener: Listener?
    var onAccept: (Connection) -> Void = { _ in }
    /// Clients that stay connected until the end of the test.
    var guests: [RawClient] = []

    init(
        loop: EventLoop, _ connection: ConnectionSettings, files: SystemDiskQueue? = nil, maximumConnections: Int = 100,
        onFrame: ((Connection, ByteSlice) -> Void)? = nil
    ) throws {
        self.loop = loop
        let settings = ListenerSettings(
            host: "127.0.0.1", port: 0, maximumConnections: maximumConnections, connection: connection)
        listener = try Listener(loop: loop, settings: settings, files: files) { [weak self] connection in
            let recorder = Recorder()
            recorder.connection = connection
            recorder.onFrame = onFrame
            self?.onAccept(connection)
            self?.recorders.append(recorder)
            return recorder
        }
    }

    var port: UInt16 { listener?.port ?? 0 }

    func close() {
        listener?.close()
        listener?.closeConnections("end of the test")
        for recorder in recorders { recorder.connection = nil }
        _ = turn(loop) { listener?.connectionCount == 0 }
    }
}

/// Plain client socket that never blocks after connecting. The test decides when and how much it reads.
final class RawClient {
    private(set) var descriptor: Int32
    private(set) var received: [UInt8] = []
    private(set) var isAtEnd = false

    init(port: UInt16, receiveBuffer: Int32 = 0) throws {
        descriptor = try connectOnLoopback(port: port, receiveBuffer: receiveBuffer)
        _ = holdfast_set_nodelay(descriptor)
    }

    deinit { close() }

    func close() {
        if descriptor >= 0 { holdfast_close(descriptor) }
        descriptor = -1
    }

    /// Sends as many bytes as the kernel takes, and returns their number.
    func send(_ bytes: ArraySlice<UInt8>) -> Int {
        bytes.withUnsafeBytes { raw in
            var piece = holdfast_piece(base: raw.baseAddress, length: raw.count)
            return max(0, Int(holdfast_send(descriptor, &piece, 1, 0)))
        }
    }

    /// Sends all bytes, and runs the loop while the kernel takes no more.
    func send(_ bytes: [UInt8], _ loop: EventLoop) {
        var rest = bytes[...]
        let ok = turn(loop) {
            rest = rest.dropFirst(send(rest))
            return rest.isEmpty
        }
        #expect(ok)
    }

    /// Reads the bytes that have arrived, up to `limit`.
    func poll(limit: Int = 1 << 20) {
        withUnsafeTemporaryAllocation(byteCount: 64 * 1024, alignment: 16) { scratch in
            var rest = limit
            while rest > 0 {
                let count = holdfast_receive(descriptor, scratch.baseAddress, min(scratch.count, rest))
                if count == 0 || (count < 0 && count != -Int(EAGAIN)) { isAtEnd = true }
                guard count > 0 else { return }
                received.append(contentsOf: scratch[..<count])
                rest -= count
            }
        }
    }
}
