import Glibc
import HoldfastBytes
import HoldfastCSystem
import HoldfastTestSupport
import HoldfastTestTiers
import Testing

@testable import HoldfastSystemIO

@Suite struct ConnectionTests {
    private func frames(_ maximum: Int = 1 << 20) -> ConnectionSettings {
        ConnectionSettings(receive: .frames(maximum: maximum))
    }

    /// Server that sends every frame back.
    private func echo(_ loop: EventLoop, _ settings: ConnectionSettings) throws -> TestServer {
        try TestServer(loop: loop, settings) { connection, frame in
            connection.send([PeerLinks.prefix(frame.count), frame])
        }
    }

    @Test func echoesFramesSplitAtEveryByte() throws {
        let loop = try EventLoop.withManualClock()
        let server = try echo(loop, frames())
        defer { server.close() }
        let stream = framed([1]) + framed([2, 3, 4, 5]) + framed(Array(6..<40))
        for split in 0...stream.count {
            let client = try RawClient(port: server.port)
            #expect(turn(loop) { server.recorders.count == split + 1 })
            client.send(Array(stream[..<split]), loop)
            if split > 0 { #expect(turn(loop) { server.recorders[split].connection?.bytesReceived == UInt64(split) }) }
            client.send(Array(stream[split...]), loop)
            #expect(
                turn(loop) {
                    client.poll()
                    return client.received.count >= stream.count
                })
            #expect(client.received == stream)
        }
    }

    @Test func inputThatArrivesDuringATurnGetsALaterTime() throws {
        let loop = try EventLoop()
        var clients: [RawClient] = []
        var connections: [Connection] = []
        var sent: (turnStart: Instant, time: Instant, wall: Int64)?
        var lateFrames = 0
        let server = try TestServer(loop: loop, frames()) { connection, frame in
            guard let sent else {
                // Both sockets are ready in this turn, and the second one has not been read yet.
                while SystemClock.wallMilliseconds == loop.wallMilliseconds {}
                sent = (loop.now, SystemClock.now, SystemClock.wallMilliseconds)
                for client in clients { #expect(client.send(framed([2])[...]) == 5) }
                let other = connections.first { $0 !== connection }
                #expect(waitUntil { other?.unreadBytes == 10 })
                return
            }
            guard frame.array == [2], loop.now == sent.turnStart else { return }
            #expect(loop.inputTime >= sent.time)
            #expect(loop.wallMilliseconds >= sent.wall)
            lateFrames += 1
        }
        defer { server.close() }
        clients = try (0..<2).map { _ in try RawClient(port: server.port) }
        #expect(turn(loop) { server.recorders.count == 2 })
        connections = server.recorders.compactMap(\.connection)
        for client in clients { #expect(client.send(framed([1])[...]) == 5) }
        #expect(waitUntil { connections.allSatisfy { $0.unreadBytes == 5 } })
        #expect(turn(loop) { server.recorders.allSatisfy { $0.frames.count == 2 } })
        #expect(lateFrames == 1)
    }

    @Test func clientsWithLongRequestsTakeTurns() throws {
        let loop = try EventLoop()
        var settings = frames()
        settings.yieldsWhenBusy = true
        var served: [(turn: UInt64, connection: UInt64)] = []
        let server = try TestServer(loop: loop, settings) { connection, _ in
            served.append((loop.turns, connection.id))
            while !loop.isTurnOverBudget {}
        }
        defer { server.close() }
        server.onAccept = { $0.pauseReading() }
        for _ in 0..<2 {
            let client = try RawClient(port: server.port)
            client.send(framed([1]) + framed([2]) + framed([3]), loop)
            client.close()
        }
        #expect(turn(loop) { server.recorders.count == 2 })
        #expect(waitUntil { server.recorders.allSatisfy { $0.connection?.unreadBytes == 15 } })
        for recorder in server.recorders { recorder.connection?.resumeReading() }
        #expect(turn(loop) { server.recorders.allSatisfy { $0.closed != nil } })
        #expect(server.recorders.allSatisfy { $0.frames == [[1], [2], [3]] })
        #expect(Set(served.prefix(3).map(\.connection)).count == 2, "\(served)")
        // A turn serves at most one client with new input and one from the queue.
        #expect(Set(served.map(\.turn)).count >= 5)
        #expect(loop.turnTimes.snapshot().count == loop.turns)
    }

    @Test func connectionsUseKeepalive() throws {
        let loop = try EventLoop.withManualClock()
        let server = try echo(loop, frames())
        defer { server.close() }
        let client = try RawClient(port: server.port)
        defer { client.close() }
        #expect(turn(loop) { server.recorders.count == 1 })
        let descriptor = try #require(server.recorders[0].connection).descriptor
        var isAlive: Int32 = 0
        var size = socklen_t(MemoryLayout<Int32>.size)
        #expect(getsockopt(descriptor, SOL_SOCKET, SO_KEEPALIVE, &isAlive, &size) == 0 && isAlive == 1)
    }

    @Test(arguments: [Int32(-1), 0, 2_147_483_647, -2_147_483_648, 1025])
    func aBadLengthClosesThatConnectionOnly(_ length: Int32) throws {
        let loop = try EventLoop.withManualClock()
        let server = try echo(loop, frames(1024))
        defer { server.close() }
        let good = try RawClient(port: server.port)
        #expect(turn(loop) { server.recorders.count == 1 })
        let bad = try RawClient(port: server.port)
        #expect(turn(loop) { server.recorders.count == 2 })
        bad.send(framed([9]) + withUnsafeBytes(of: length.bigEndian) { Array($0) }, loop)
        #expect(turn(loop) { server.recorders[1].closed != nil })
        #expect(server.recorders[1].closed == .badFrame(.badLength(length, limit: 1024)))
        #expect(server.recorders[1].frames == [[9]])
        #expect(server.recorders[1].closeCalls == 1)
        good.send(framed([7, 7]), loop)
        #expect(
            turn(loop) {
                good.poll()
                return good.received == framed([7, 7])
            })
        #expect(server.listener?.connectionCount == 1)
    }

    @Test(.slow) func aLargeFrameGoesThereAndBack() throws {
        let loop = try EventLoop.withManualClock()
        let server = try echo(loop, frames(32 << 20))
        defer { server.close() }
        let stream = framed(randomBytes(9 << 20, seed: 1)) + framed([1, 2, 3])
        let client = try RawClient(port: server.port)
        var rest = stream[...]
        #expect(
            turn(loop) {
                rest = rest.dropFirst(client.send(rest))
                client.poll()
                return client.received.count >= stream.count
            })
        #expect(client.received == stream)
    }

    @Test func manyRepliesOfATurnLeaveInOrder() throws {
        let loop = try EventLoop.withManualClock()
        let server = try TestServer(loop: loop, frames()) { connection, frame in
            for number in 0..<2_000 { connection.send(ByteSlice(framed([UInt8(number & 255), UInt8(number >> 8)]))) }
            #expect(connection.queuedBytes == 12_000)
        }
        defer { server.close() }
        let client = try RawClient(port: server.port)
        client.send(framed([0]), loop)
        #expect(
            turn(loop) {
                client.poll()
                return client.received.count >= 12_000
            })
        let expected = (0..<2_000).flatMap { framed([UInt8($0 & 255), UInt8($0 >> 8)]) }
        #expect(client.received == expected)
        #expect(server.recorders[0].drained == 1)
    }

    @Test func aPausedConnectionDeliversNothingAndForgetsNothing() throws {
        let loop = try EventLoop.withManualClock()
        let server = try TestServer(loop: loop, frames()) { connection, _ in connection.pauseReading() }
        defer { server.close() }
        let client = try RawClient(port: server.port)
        client.send((1...5).flatMap { framed([UInt8($0)]) }, loop)
        #expect(turn(loop) { server.recorders.first?.frames.count == 1 })
        for _ in 0..<5 { loop.turn(maximumWait: .milliseconds(1)) }
        let recorder = server.recorders[0]
        #expect(recorder.frames == [[1]])
        for expected in 2...5 {
            recorder.connection?.resumeReading()
            #expect(turn(loop) { recorder.frames.count == expected })
        }
        #expect(recorder.frames == [[1], [2], [3], [4], [5]])
        // After the last buffered frame, the socket is read again.
        recorder.onFrame = nil
        recorder.connection?.resumeReading()
        client.send(framed([6]), loop)
        #expect(turn(loop) { recorder.frames.count == 6 })
    }

    @Test func aResetWhilePausedEndsTheConnection() throws {
        let loop = try EventLoop.withManualClock()
        let server = try TestServer(loop: loop, frames()) { connection, _ in connection.pauseReading() }
        defer { server.close() }
        let client = try RawClient(port: server.port)
        client.send(framed([1]), loop)
        #expect(turn(loop) { server.recorders.first?.frames.count == 1 })
        var abort = linger(l_onoff: 1, l_linger: 0)
        #expect(setsockopt(client.descriptor, SOL_SOCKET, SO_LINGER, &abort, UInt32(MemoryLayout<linger>.size)) == 0)
        client.close()
        #expect(turn(loop) { server.recorders[0].closed != nil })
        #expect(server.listener?.connectionCount == 0)
    }

    @Test(.slow, arguments: [true, false]) func requestsOfAPausedClientOutliveItsResetForAWhile(resumes: Bool) throws {
        let loop = try EventLoop.withManualClock()
        var settings = frames()
        settings.yieldsWhenBusy = true
        let server = try TestServer(loop: loop, settings) { if $1[0] == 1 { $0.pauseReading() } }
        defer { server.close() }
        let client = try RawClient(port: server.port)
        client.send(framed([1]) + framed([2]), loop)
        #expect(turn(loop) { server.recorders.first?.frames.count == 1 })
        var abort = linger(l_onoff: 1, l_linger: 0)
        #expect(setsockopt(client.descriptor, SOL_SOCKET, SO_LINGER, &abort, UInt32(MemoryLayout<linger>.size)) == 0)
        client.close()
        let recorder = server.recorders[0]
        #expect(turn(loop) { recorder.connection?.interest == .edges })
        if resumes { recorder.connection?.resumeReading() }
        #expect(turn(loop) { recorder.closed != nil })
        #expect(recorder.frames == (resumes ? [[1], [2]] : [[1]]))
    }

    @Test(.slow) func aSlowReaderBlocksOnlyItself() throws {
        let loop = try EventLoop.withManualClock()
        let server = try TestServer(loop: loop, frames()) { connection, frame in
            if frame[0] == 1 { connection.send(ByteSlice([UInt8](repeating: 5, count: 8 << 20))) }
            if frame[0] == 2 { connection.send(frame) }
        }
        defer { server.close() }
        let slow = try RawClient(port: server.port)
        slow.send(framed([1]), loop)
        #expect(turn(loop) { (server.recorders.first?.connection?.bytesSent ?? 0) > 0 })
        let queued = server.recorders[0].connection?.queuedBytes ?? 0
        #expect(queued > 0)
        let quick = try RawClient(port: server.port)
        quick.send(framed([2]), loop)
        #expect(
            turn(loop) {
                quick.poll()
                return quick.received == [2]
            })
        #expect(server.recorders[0].drained == 0)
        #expect(
            turn(loop) {
                slow.poll(limit: 100_000)
                return slow.received.count == 8 << 20
            })
        #expect(slow.received.allSatisfy { $0 == 5 })
        #expect(turn(loop) { server.recorders[0].drained == 1 })
        #expect(server.recorders[0].connection?.queuedBytes == 0)
    }

    @Test(.slow, arguments: [false, true]) func closeAfterFlushDeliversTheLastBytesDespiteUnreadInput(isWanted: Bool)
        throws
    {
        let loop = try EventLoop.withManualClock()
        let last = randomBytes(3 << 20, seed: 3)
        let server = try TestServer(loop: loop, frames(64)) { connection, _ in
            connection.send(ByteSlice(last))
            connection.closeAfterFlush(deliversInput: isWanted)
            connection.send(ByteSlice([0xff]))
        }
        defer { server.close() }
        let client = try RawClient(port: server.port)
        client.send(framed([1]) + [UInt8](repeating: 1, count: 100_000), loop)
        #expect(
            turn(loop) {
                client.poll()
                return client.isAtEnd
            })
        #expect(client.received == last)
        client.close()
        #expect(turn(loop) { server.recorders[0].closed != nil })
    }

    @Test func aLingeringConnectionDeliversItsInput() throws {
        let loop = try EventLoop.withManualClock()
        let server = try TestServer(loop: loop, frames(1 << 20)) { connection, _ in
            connection.pauseReading()
            connection.closeAfterFlush(deliversInput: true)
        }
        defer { server.close() }
        let client = try RawClient(port: server.port)
        let sent: [[UInt8]] = [[1], [UInt8](repeating: 2, count: 200_000), [3]]
        client.send(sent.flatMap { framed($0) }, loop)
        client.close()
        #expect(turn(loop) { server.recorders.first?.closed != nil })
        #expect(server.recorders[0].frames == sent)
    }

    @Test func aClientGetsExactlyTheTransmittedBytes() throws {
        let loop = try EventLoop.withManualClock()
        let server = try TestServer(loop: loop, frames(64)) { connection, _ in
            connection.limitUnsent(to: 16 << 10)
            connection.send(ByteSlice([UInt8](repeating: 7, count: 4 << 20)))
        }
        defer { server.close() }
        let client = try RawClient(port: server.port)
        client.send(framed([1]), loop)
        #expect(turn(loop) { server.recorders.first?.connection?.isBlocked == true })
        let connection = try #require(server.recorders[0].connection)
        // Until then, the kernel could transmit more bytes between their count and the reset.
        #expect(turn(loop) { connection.isProbingFullWindow })
        connection.close()
        #expect(
            turn(loop) {
                client.poll()
                return client.isAtEnd
            })
        #expect(client.received.count == connection.transmittedBytes())
    }

    @Test func aClientThatDoesNotReadIsGivenUpInTime() throws {
        let loop = try EventLoop.withManualClock()
        let server = try TestServer(loop: loop, frames(64)) { connection, _ in
            connection.send(ByteSlice([UInt8](repeating: 7, count: 32 << 20)))
            connection.closeAfterFlush(within: .milliseconds(1))
        }
        defer { server.close() }
        let client = try RawClient(port: server.port)
        client.send(framed([1]), loop)
        #expect(turn(loop) { server.recorders.first?.closed != nil })
    }

    /// A producer that wants no acknowledgement sends and disconnects.
    @Test func framesFromBeforeAPauseOutliveTheClient() throws {
        let loop = try EventLoop.withManualClock()
        let server = try TestServer(loop: loop, frames(64)) { connection, _ in connection.pauseReading() }
        defer { server.close() }
        let client = try RawClient(port: server.port)
        client.send(framed([1]) + framed([2]) + framed([3]), loop)
        #expect(turn(loop) { server.recorders.first?.frames.count == 1 })
        client.close()
        for count in 2...3 {
            server.recorders[0].connection?.resumeReading()
            #expect(turn(loop) { server.recorders[0].frames.count == count })
        }
        server.recorders[0].connection?.resumeReading()
        #expect(turn(loop) { server.recorders[0].closed == .closedByPeer })
    }

    @Test func rawModeHandsOutTheStream() throws {
        let loop = try EventLoop.withManualClock()
        let server = try TestServer(loop: loop, ConnectionSettings(receive: .raw))
        defer { server.close() }
        let stream = randomBytes(700_000, seed: 4)
        let client = try RawClient(port: server.port)
        #expect(turn(loop) { server.recorders.count == 1 })
        server.recorders[0].keepsFrames = false
        client.send(stream, loop)
        #expect(turn(loop) { server.recorders[0].bytes.count >= stream.count })
        #expect(server.recorders[0].bytes == stream)
        client.close()
        #expect(turn(loop) { server.recorders[0].closed == .closedByPeer })
    }

    @Test func connectionsBeyondTheLimitAreClosedAtOnce() throws {
        let loop = try EventLoop.withManualClock()
        let server = try TestServer(loop: loop, frames(), maximumConnections: 2)
        defer { server.close() }
        let first = try RawClient(port: server.port)
        let second = try RawClient(port: server.port)
        #expect(turn(loop) { server.recorders.count == 2 })
        let third = try RawClient(port: server.port)
        #expect(
            turn(loop) {
                third.poll()
                return third.isAtEnd
            })
        #expect(server.listener?.refusedConnections == 1)
        first.close()
        #expect(turn(loop) { server.listener?.connectionCount == 1 })
        let fourth = try RawClient(port: server.port)
        #expect(turn(loop) { server.recorders.count == 3 })
        _ = (second, fourth)
    }

    /// This test takes every descriptor of its process, so it gets a process of its own.
    @Test(.slow) func aListenerOutlivesTheLackOfDescriptors() async {
        await #expect(processExitsWith: .success) { try ConnectionTests().acceptWithoutDescriptors() }
    }

    private func acceptWithoutDescriptors() throws {
        var limit = rlimit(rlim_cur: 100, rlim_max: 100)
        try #require(setrlimit(Int32(RLIMIT_NOFILE.rawValue), &limit) == 0)
        let loop = try EventLoop.withManualClock()
        let server = try echo(loop, frames())
        defer { server.close() }
        var failures: [SystemError] = []
        server.listener?.onAcceptFailure = { failures.append($0) }
        let client = try RawClient(port: server.port)
        var taken: [Int32] = []
        while true {
            let descriptor = dup(2)
            if descriptor < 0 { break }
            taken.append(descriptor)
        }
        #expect(turn(loop) { !failures.isEmpty })
        #expect(failures.first?.errno == EMFILE)
        let turnsBefore = loop.turns
        loop.turn(maximumWait: .milliseconds(50))
        // The loop sleeps instead of reporting the failure in every turn.
        #expect(loop.turns == turnsBefore + 1 && failures.count == 1)
        for descriptor in taken { Glibc.close(descriptor) }
        client.send(framed([5]), loop)
        #expect(
            turn(loop) {
                client.poll()
                return client.received == framed([5])
            })
    }

    @Test func aPortInUseIsNamedInTheError() throws {
        let loop = try EventLoop.withManualClock()
        let server = try TestServer(loop: loop, frames())
        defer { server.close() }
        let settings = ListenerSettings(host: "127.0.0.1", port: server.port, connection: frames())
        let error = #expect(throws: SystemError.self) {
            try Listener(loop: loop, settings: settings) { _ in nil }
        }
        #expect(error?.errno == EADDRINUSE)
        #expect(error?.description.contains("127.0.0.1:\(server.port)") == true)
        #expect(error?.description.contains("Address already in use") == true)
    }

    @Test func anUnknownHostIsNamedInTheError() throws {
        let error = #expect(throws: SystemError.self) {
            try SocketAddress(host: "no such host", port: 1, numericOnly: true)
        }
        #expect(error?.description.contains("no such host:1") == true)
    }

    @Test func theLoopIsReleasedAfterTheLastConnection() throws {
        weak var leftLoop: EventLoop?
        weak var leftConnection: Connection?
        try {
            let loop = try EventLoop.withManualClock()
            leftLoop = loop
            let server = try echo(loop, frames())
            let client = try RawClient(port: server.port)
            client.send(framed([1]), loop)
            #expect(turn(loop) { server.recorders.first?.frames.count == 1 })
            leftConnection = server.recorders[0].connection
            server.close()
        }()
        #expect(leftConnection == nil)
        #expect(leftLoop == nil)
    }

    @Test(arguments: [10, 20_000, 100_000, 300_000])
    func neitherAFrameNorAnIdleConnectionKeepsALargeBuffer(size: Int) throws {
        let loop = try EventLoop.withManualClock()
        var kept: [ByteSlice] = []
        var settings = frames()
        settings.receiveBuffer = 128 << 10
        let server = try TestServer(loop: loop, settings) { kept.append($1) }
        defer { server.close() }
        let clients = [try RawClient(port: server.port), try RawClient(port: server.port)]
        let bodies = [UInt8(1), 2].map { [UInt8](repeating: $0, count: size) }
        for number in clients.indices {
            clients[number].send(framed(bodies[number]), loop)
            #expect(turn(loop) { kept.count > number })
        }
        #expect(kept.map(\.array) == bodies)
        #expect(kept.allSatisfy { $0.storage.capacity <= max(2 * size, 4 << 10) })
        #expect(server.recorders.allSatisfy { $0.connection?.assembler.buffered.storage.capacity == 0 })
    }
}
