import Glibc
import HoldfastBytes
import HoldfastCSystem
import HoldfastTestSupport
import Testing

@testable import HoldfastSystemIO

/// Frames of 30,000 bytes, on connections with a buffer of 4,096 bytes.
@Suite struct ReceiveMemoryTests {
    private let loop: EventLoop
    private let memory: ReceiveMemory
    private let server: TestServer
    private let large = framed(randomBytes(30_000, seed: 4))

    /// The memory is enough for two of these frames.
    init() throws {
        (loop, memory, server) = try Self.serve(limit: 70_000, frameTimeout: unreachedTimeout)
    }

    private static func serve(limit: Int, frameTimeout: Duration) throws -> (EventLoop, ReceiveMemory, TestServer) {
        let loop = try EventLoop.withManualClock()
        let memory = ReceiveMemory(loop: loop, limit: limit, frameTimeout: frameTimeout)
        var settings = ConnectionSettings(receive: .frames(maximum: 1 << 20))
        settings.receiveBuffer = 4096
        let server = try TestServer(loop: loop, settings)
        server.onAccept = { $0.receiveMemory = memory }
        return (loop, memory, server)
    }

    /// Connects a client that sends all but the last byte of a large frame.
    private func begin(_ server: TestServer, _ loop: EventLoop) throws -> (client: RawClient, recorder: Recorder) {
        let count = server.recorders.count
        let client = try RawClient(port: server.port)
        server.guests.append(client)
        #expect(turn(loop) { server.recorders.count == count + 1 })
        client.send(Array(large.dropLast()), loop)
        return (client, server.recorders[count])
    }

    private func end(_ client: RawClient) { #expect(client.send(large.suffix(1)) == 1) }

    @Test func aConnectionWithoutMemoryWaitsForOthers() throws {
        defer { server.close() }
        let clients = try (0..<4).map { _ in try begin(server, loop) }
        #expect(turn(loop) { memory.waitingCount == 2 })
        #expect(memory.usedBytes == 60_000)
        // Small frames need no shared memory.
        let small = try RawClient(port: server.port)
        small.send(framed([1]), loop)
        #expect(turn(loop) { server.recorders.last?.frames == [[1]] })
        for (client, _) in clients.reversed() { end(client) }
        #expect(turn(loop) { clients.allSatisfy { $0.recorder.frames == [Array(large.dropFirst(4))] } })
        #expect(memory.usedBytes == 0)
        #expect(memory.waitingCount == 0)
    }

    @Test func aClosedConnectionReleasesItsMemory() throws {
        defer { server.close() }
        let clients = try (0..<4).map { _ in try begin(server, loop) }
        #expect(turn(loop) { memory.waitingCount == 2 })
        // Choose one connection that has memory, and one that waits for it.
        let waiting = try #require(clients.indices.first { clients[$0].recorder.connection?.largeFrame == .waiting })
        let arriving = try #require(clients.indices.first { clients[$0].recorder.connection?.largeFrame == .arriving })
        clients[waiting].recorder.connection?.close()
        #expect(memory.waitingCount == 1)
        clients[arriving].client.close()
        #expect(turn(loop) { memory.waitingCount == 0 })
        #expect(memory.usedBytes == 60_000)
    }

    @Test func aClosingConnectionKeepsNoFrame() throws {
        defer { server.close() }
        let connection = try #require(try begin(server, loop).recorder.connection)
        #expect(turn(loop) { connection.assembler.bufferedBytes == large.count - 1 })
        connection.closeAfterFlush()
        #expect(memory.usedBytes == 0 && connection.assembler.bufferedBytes == 0)
    }

    @Test func aFrameAboveTheLimitArrivesAlone() throws {
        let (loop, memory, server) = try Self.serve(limit: 1000, frameTimeout: unreachedTimeout)
        defer { server.close() }
        let first = try begin(server, loop)
        let second = try begin(server, loop)
        #expect(turn(loop) { memory.waitingCount == 1 })
        end(first.client)
        end(second.client)
        #expect(turn(loop) { server.recorders.allSatisfy { $0.frames.count == 1 } })
    }

    @Test func noFrameIsAdmittedWhileHeldBack() throws {
        defer { server.close() }
        let first = try begin(server, loop)
        #expect(turn(loop) { memory.usedBytes == 30_000 })
        var isOverloaded = true
        memory.isOverloaded = { isOverloaded }
        let second = try begin(server, loop)
        #expect(turn(loop) { memory.waitingCount == 1 })
        end(first.client)
        end(second.client)
        #expect(turn(loop) { first.recorder.frames.count == 1 })
        #expect(memory.waitingCount == 1)
        isOverloaded = false
        memory.proceed()
        #expect(turn(loop) { second.recorder.frames.count == 1 })
    }

    private final class OneFrame: ReceiveQuota {
        var bytes = 0

        func hasRoom(for bytes: Int) -> Bool { self.bytes == 0 }
        func setArriving(_ bytes: Int) { self.bytes = bytes }
    }

    @Test func aFrameBeyondItsShareDoesNotHoldUpOthers() throws {
        defer { server.close() }
        let quota = OneFrame()
        server.onAccept = { [memory] in ($0.receiveMemory, $0.receiveQuota) = (memory, quota) }
        let first = try begin(server, loop)
        #expect(turn(loop) { quota.bytes == 30_000 })
        let second = try begin(server, loop)
        #expect(turn(loop) { memory.waitingCount == 1 })
        server.onAccept = { [memory] in $0.receiveMemory = memory }
        let other = try begin(server, loop)
        end(other.client)
        #expect(turn(loop) { other.recorder.frames.count == 1 })
        #expect(memory.waitingCount == 1)
        end(first.client)
        end(second.client)
        #expect(turn(loop) { second.recorder.frames.count == 1 })
        #expect(quota.bytes == 0)
    }

    @Test func aSlowConnectionIsClosedWhileOthersWait() throws {
        let (loop, memory, server) = try Self.serve(limit: 1000, frameTimeout: .milliseconds(50))
        defer { server.close() }
        let silent = try begin(server, loop)
        #expect(turn(loop) { memory.usedBytes == 30_000 })
        let next = try begin(server, loop)
        #expect(turn(loop) { silent.recorder.closed != nil })
        let reason = silent.recorder.closed?.description ?? ""
        #expect(reason.hasPrefix("30000 bytes had not arrived after"))
        // The next frame is as slow, but no other connection waits.
        end(next.client)
        #expect(turn(loop) { next.recorder.frames.count == 1 })
        #expect(next.recorder.closed == nil)
    }

    @Test func aResetWhileWaitingEndsTheConnection() throws {
        let (loop, memory, server) = try Self.serve(limit: 1000, frameTimeout: unreachedTimeout)
        defer { server.close() }
        _ = try begin(server, loop)
        let waiting = try begin(server, loop)
        #expect(turn(loop) { memory.waitingCount == 1 })
        var abort = linger(l_onoff: 1, l_linger: 0)
        let size = UInt32(MemoryLayout<linger>.size)
        #expect(setsockopt(waiting.client.descriptor, SOL_SOCKET, SO_LINGER, &abort, size) == 0)
        waiting.client.close()
        #expect(turn(loop) { waiting.recorder.closed != nil })
        #expect(memory.waitingCount == 0)
    }
}
