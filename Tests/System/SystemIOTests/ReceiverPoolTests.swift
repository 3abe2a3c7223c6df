import HoldfastBytes
import HoldfastCSystem
import HoldfastTestSupport
import Testing

@testable import HoldfastSystemIO

struct ReceiverPoolTests {
    private let loop: EventLoop
    private let receivers: ReceiverPool
    private let server: TestServer
    private let client: RawClient
    private let large = randomBytes(1 << 20, seed: 1)

    init() throws {
        loop = try EventLoop.withManualClock()
        receivers = try ReceiverPool(loop: loop, threads: 2)
        var settings = ConnectionSettings(receive: .frames(maximum: 2 << 20))
        settings.kernelBuffers = 1 << 20
        server = try TestServer(loop: loop, settings)
        client = try RawClient(port: server.port)
        let isAccepted = turn(loop) { [server] in server.recorders.count == 1 }
        try #require(isAccepted)
    }

    private var recorder: Recorder { server.recorders[0] }

    /// Sends the start of a large frame, and returns the rest once a thread reads the socket.
    private func lend() throws -> [UInt8] {
        let stream = framed(large)
        client.send(Array(stream[..<100]), loop)
        try #require(turn(loop) { recorder.connection?.bytesReceived == 100 })
        var sent = 100
        let connection = try #require(recorder.connection)
        let hasArrived = waitUntil {
            sent += client.send(stream[sent..<200_000])
            return holdfast_unread_bytes(connection.descriptor) >= ReceiverPool.minimumBytes
        }
        try #require(hasArrived)
        connection.readSocket()
        try #require(connection.isReceiving)
        return Array(stream[sent...])
    }

    @Test func onlyLargeFramesTakeTheDetourAndAllKeepTheirOrder() throws {
        defer { server.close() }
        client.send(try lend() + framed([1]) + framed(large) + framed([2]), loop)
        #expect(turn(loop) { recorder.frames.count == 4 } && recorder.frames == [large, [1], large, [2]])
        let before = receivers.receivedBytes
        client.send(Array((0..<300).map { _ in framed(Array(large[..<1_000])) }.joined()), loop)
        client.close()
        #expect(turn(loop) { recorder.closed == .closedByPeer } && recorder.frames.count == 304)
        #expect(before > 0 && receivers.receivedBytes == before)
    }

    @Test func aPauseHoldsBackTheFrameOfARunningJob() throws {
        defer { server.close() }
        let rest = try lend()
        recorder.connection?.pauseReading()
        #expect(turn(loop) { recorder.connection?.isReceiving == false } && recorder.frames.isEmpty)
        recorder.connection?.resumeReading()
        client.send(rest, loop)
        #expect(turn(loop) { recorder.frames == [large] })
    }

    @Test(arguments: [false, true]) func eitherSideCanCloseDuringAJob(byClient: Bool) throws {
        defer { server.close() }
        _ = try lend()
        if byClient { client.close() } else { recorder.connection?.close() }
        #expect(turn(loop) { recorder.closed != nil && recorder.connection?.isReceiving == false })
        #expect(recorder.closeCalls == 1 && recorder.frames.isEmpty)
    }
}
