import Glibc
import HoldfastBytes
import HoldfastTestSupport
import HoldfastTestTiers
import Testing

@testable import HoldfastSystemIO

/// Clients whose hosts become unreachable, beside clients that only do not read.
@Suite struct UnreachableClientTests {
    private let loop: EventLoop
    private let server: TestServer

    init() throws {
        var settings = ConnectionSettings(receive: .raw)
        (settings.silenceLimit, settings.kernelBuffers) = (.milliseconds(100), 16 << 10)
        loop = try EventLoop()
        server = try TestServer(loop: loop, settings)
    }

    private func connect() throws -> (client: RawClient, recorder: Recorder, connection: Connection) {
        let (number, client) = (server.recorders.count, try RawClient(port: server.port, receiveBuffer: 16 << 10))
        server.guests.append(client)
        try #require(turn(loop) { server.recorders.count > number })
        return (client, server.recorders[number], try #require(server.recorders[number].connection))
    }

    /// Sends more than the client's window takes. Returns when the kernel has begun to probe the full window.
    private func fillWindow(of connection: Connection) throws {
        connection.send(ByteSlice([UInt8](repeating: 7, count: 1 << 20)))
        try #require(turn(loop) { !connection.isOpen || connection.isProbingFullWindow })
    }

    /// Waits until the connection is closed, and returns the reason.
    private func closeReason(of recorder: Recorder) -> String {
        turn(loop) { recorder.closed != nil } ? recorder.closed?.description ?? "" : "still open"
    }

    @Test(.slow) func anUnreachableClientIsClosedAndOneThatDoesNotReadIsKept() throws {
        defer { server.close() }
        let (idle, slow, gone) = (try connect(), try connect(), try connect())
        try fillWindow(of: slow.connection)
        try makeUnreachable(socket: gone.client.descriptor)
        gone.connection.send(ByteSlice([1]))
        let reason = closeReason(of: gone.recorder)
        #expect(reason.contains("has not responded"))
        #expect(idle.recorder.closed == nil && slow.recorder.closed == nil)
        #expect(
            turn(loop) {
                slow.client.poll()
                return slow.client.received.count == 1 << 20
            })
    }

    @Test(.slow) func aClientThatBecomesUnreachableWithAFullWindowIsClosed() throws {
        defer { server.close() }
        let gone = try connect()
        try fillWindow(of: gone.connection)
        try makeUnreachable(socket: gone.client.descriptor)
        // A connection that is not read must notice it, too.
        gone.connection.pauseReading()
        let reason = closeReason(of: gone.recorder)
        #expect(reason.contains("has not responded"))
    }

    @Test func theKernelClosesAnIdleConnectionAfterTheSameTime() throws {
        defer { server.close() }
        let descriptor = try connect().connection.descriptor
        func option(_ name: Int32) -> Int32 {
            var (value, size) = (Int32(0), socklen_t(MemoryLayout<Int32>.size))
            #expect(getsockopt(descriptor, Int32(IPPROTO_TCP), name, &value, &size) == 0)
            return value
        }
        let seconds = option(TCP_KEEPIDLE) + option(TCP_KEEPINTVL) * option(TCP_KEEPCNT)
        #expect(ConnectionSettings(receive: .raw).silenceLimit == .seconds(seconds))
        #expect(option(TCP_USER_TIMEOUT) == 0, "it would close the connection of a client that does not read")
    }
}
