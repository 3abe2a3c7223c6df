import Glibc
import HoldfastBytes
import HoldfastCSystem
import HoldfastPorts
import HoldfastTestSupport
import HoldfastTestTiers
import Synchronization
import Testing

@testable import HoldfastSystemIO

@Suite struct SystemDiskQueueTests {
    private let directory = TemporaryDirectory()

    private final class Bench {
        let loop: EventLoop
        let disk: SystemDisk
        let queue: SystemDiskQueue
        var completions: [DiskCompletion] = []

        init(_ root: String, exclusive: Bool = true) throws {
            loop = try EventLoop.withManualClock()
            disk = try SystemDisk(root: root, exclusive: exclusive)
            queue = try SystemDiskQueue(loop: loop, disk: disk)
            try SenderPool(loop: loop, cores: 2)
            queue.deliver = { [unowned self] in completions.append($0) }
        }

        var finished: [UInt64] {
            completions.compactMap { if case .finished(let token) = $0 { token } else { nil } }
        }

        var failed: [UInt64] {
            completions.compactMap { if case .failed(let token, _) = $0 { token } else { nil } }
        }

    }

    @Test func batchesFinishInOrder() throws {
        let bench = try Bench(directory.path + "/d")
        let file = try bench.disk.open("log", .createNew)
        var offset: UInt64 = 0
        var expected: [UInt8] = []
        for token in 1...500 as ClosedRange<UInt64> {
            let bytes = randomBytes(Int(token % 50) + 1, seed: token)
            expected += bytes
            bench.queue.submit([.write(file, offset: offset, [ByteSlice(bytes)]), .sync(file)], token: token)
            offset += UInt64(bytes.count)
        }
        #expect(bench.queue.pendingBatches == 500)
        #expect(turn(bench.loop) { bench.completions.count == 500 })
        #expect(bench.finished == Array(1...500))
        #expect(bench.queue.pendingBatches == 0)
        #expect(try bench.disk.read(file, offset: 0, count: expected.count).array == expected)
    }

    @Test func aBurstIsWrittenOnceAndSyncedOnce() throws {
        let disk = try SystemDisk(root: directory.path + "/d")
        let file = try disk.open("log", .createNew)
        let metrics = DiskMetrics()
        let writer = LogWriter(disk: disk, metrics: metrics, deleter: FileDeleter(disk: disk))
        let batches = (0..<100).map { index in
            DiskBatch(
                token: UInt64(index),
                operations: [
                    .write(file, offset: UInt64(index * 8), [ByteSlice([UInt8](repeating: UInt8(index), count: 8))]),
                    .sync(file),
                ])
        }
        #expect(writer.execute(batches).count == 100)
        #expect(metrics.syncTimes.snapshot().count == 1)
        #expect(metrics.writeBytes.snapshot().count == 1)
        #expect(metrics.writeBytes.snapshot().sum == 800)
        #expect(metrics.batchesPerGroupCommit.snapshot().maximum == 100)
        let expected = (0..<100).flatMap { [UInt8](repeating: $0, count: 8) }
        #expect(try disk.read(file, offset: 0, count: 800).array == expected)
    }

    @Test func overlappingWritesKeepTheirOrder() throws {
        let disk = try SystemDisk(root: directory.path + "/d")
        let file = try disk.open("log", .createNew)
        let writer = LogWriter(disk: disk, metrics: DiskMetrics(), deleter: FileDeleter(disk: disk))
        func write(_ offset: UInt64, _ bytes: [UInt8]) -> DiskOperation {
            .write(file, offset: offset, [ByteSlice(bytes)])
        }
        let operations = [write(0, [1, 1, 1]), write(3, [2, 2]), write(1, [9, 9, 9]), write(0, [7]), .sync(file)]
        _ = writer.execute([DiskBatch(token: 1, operations: operations)])
        #expect(try disk.read(file, offset: 0, count: 10).array == [7, 9, 9, 9, 2])
    }

    @Test func manyBatchesOfATurnShareFewSyncs() throws {
        let bench = try Bench(directory.path + "/d")
        let file = try bench.disk.open("log", .createNew)
        for token in 0..<2_000 as Range<UInt64> {
            bench.queue.submit([.write(file, offset: token * 10, [ByteSlice([1])]), .sync(file)], token: token)
        }
        #expect(turn(bench.loop) { bench.completions.count == 2_000 })
        #expect(bench.queue.metrics.syncTimes.snapshot().count < 1_000)
    }

    @Test func allStepsRun() throws {
        let bench = try Bench(directory.path + "/d")
        let file = try bench.disk.open("new", .createNew)
        bench.queue.submit(
            [
                .write(file, offset: 0, [ByteSlice([1, 2])]), .sync(file), .close(file),
                .rename(from: "new", to: "old"), .syncDirectory("."),
            ], token: 1)
        _ = try bench.disk.open("spare", .createNew)
        bench.queue.submit([.remove("spare")], token: 2)
        #expect(turn(bench.loop) { bench.completions.count == 2 })
        bench.queue.shutDown()
        #expect(try bench.disk.list("") == [DirectoryEntry(name: "old", size: 2, isDirectory: false)])
        #expect(throws: DiskError.self) { try bench.disk.size(file) }
    }

    @Test func aLateDeletionSparesTheNextFileOfTheSameName() throws {
        let disk = try SystemDisk(root: directory.path + "/d")
        let deleter = FileDeleter(disk: disk)
        let writer = LogWriter(disk: disk, metrics: DiskMetrics(), deleter: deleter)
        let old = try disk.open("a", .createNew)
        let new = try disk.open("b", .createNew)
        try disk.write(new, offset: 0, [ByteSlice([1])])
        let operations: [DiskOperation] = [.remove("gone"), .remove("a"), .rename(from: "b", to: "a")]
        _ = writer.execute([DiskBatch(token: 1, operations: operations)])
        #expect(!writer.hasFailed)
        #expect(try disk.list("").map(\.name) == ["a", "a.2.deleted.tmp"])
        deleter.close()
        deleter.run { Issue.record($0) }
        #expect(try disk.list("") == [DirectoryEntry(name: "a", size: 1, isDirectory: false)])
        #expect(disk.renumber(old) == nil && disk.renumber(new) != nil, "a file that is gone is not used again")
    }

    @Test func deletedFilesAreRewrittenBeforeTheBatchFinishes() throws {
        let disk = try SystemDisk(root: directory.path + "/d")
        let writer = LogWriter(disk: disk, metrics: DiskMetrics(), deleter: FileDeleter(disk: disk))
        let file = try disk.open("spare", .createNew)
        try disk.write(file, offset: 0, [ByteSlice([1])])
        // A file in the place of the root makes the first attempt fail.
        #expect(rename(disk.root + "/spare", directory.path + "/f") == 0 && rmdir(disk.root) == 0)
        #expect(rename(directory.path + "/f", disk.root) == 0)
        var attempts: [[String]] = []
        writer.rewritePause = 0
        writer.onRewritten = { paths, _ in
            attempts.append(paths)
            return unlink(disk.root) == 0
        }
        _ = writer.execute([DiskBatch(token: 1, operations: [.sync(file)])])
        #expect(attempts == [[], ["spare"]] && unlink(disk.root + "/spare") == 0)
        let roll: [DiskOperation] = [.rename(from: "spare", to: "log"), .write(file, offset: 1, [ByteSlice([2])])]
        _ = writer.execute([DiskBatch(token: 2, operations: roll)])
        #expect(try !writer.hasFailed && disk.startRead("log", count: 9)().array == [1, 2])
        #expect(throws: DiskError.self, "the new root is locked") { try SystemDisk(root: disk.root) }
    }

    @Test func aRootThatWasMovedAwayIsAbandoned() throws {
        let disk = try SystemDisk(root: directory.path + "/d")
        let writer = LogWriter(disk: disk, metrics: DiskMetrics(), deleter: FileDeleter(disk: disk))
        let sync = [DiskBatch(token: 1, operations: [.sync(try disk.open("log", .createNew))])]
        writer.rewritePause = 0
        _ = writer.execute(sync)
        #expect(rename(disk.root, directory.path + "/moved") == 0)
        _ = writer.execute(sync)
        try disk.requireNotAbandoned()
        let moved = try SystemDisk(root: directory.path + "/moved", exclusive: false)
        #expect(throws: DiskError.self) { try moved.requireNotAbandoned() }
    }

    @Test func nothingIsExecutedAfterAFailedWrite() throws {
        let bench = try Bench(directory.path + "/d")
        let file = try bench.disk.open("log", .createNew)
        let gone = try bench.disk.open("gone", .createNew)
        bench.disk.close(gone)
        bench.queue.submit([.write(file, offset: 0, [ByteSlice([1])]), .sync(file)], token: 1)
        bench.queue.submit([.write(gone, offset: 0, [ByteSlice([2])]), .sync(gone)], token: 2)
        bench.queue.submit([.write(file, offset: 1, [ByteSlice([3])]), .sync(file)], token: 3)
        #expect(turn(bench.loop) { !bench.failed.isEmpty })
        bench.queue.submit([.write(file, offset: 2, [ByteSlice([4])]), .sync(file)], token: 4)
        bench.queue.shutDown()
        bench.loop.turn(maximumWait: .zero)
        #expect(bench.finished == [] || bench.finished == [1])
        #expect(bench.failed.first == (bench.finished.isEmpty ? 1 : 2))
        #expect(bench.failed.count == 1)
        #expect(bench.completions.count == bench.finished.count + 1)
        #expect(try bench.disk.size(file) <= 1)
    }

    @Test(arguments: ["full", "null"])
    func aFailedDeviceIsFinal(_ device: String) throws {
        // Writing to /dev/full fails with ENOSPC; fdatasync of /dev/null with EINVAL.
        let disk = try SystemDisk(root: "/dev", exclusive: false)
        let file = try disk.open(device, .readWrite)
        let writer = LogWriter(disk: disk, metrics: DiskMetrics(), deleter: FileDeleter(disk: disk))
        let completions = writer.execute([
            DiskBatch(token: 7, operations: [.write(file, offset: 0, [ByteSlice([1])]), .sync(file)]),
            DiskBatch(token: 8, operations: [.write(file, offset: 1, [ByteSlice([1])]), .sync(file)]),
        ])
        #expect(writer.hasFailed)
        #expect(completions.count == 1)
        guard case .failed(token: 7, let failure) = completions[0] else {
            Issue.record("\(completions)")
            return
        }
        #expect(failure.operation == (device == "full" ? "write" : "fdatasync"))
        #expect(failure.errno == (device == "full" ? ENOSPC : EINVAL))
    }

    @Test func readsAndJobsReport() throws {
        let bench = try Bench(directory.path + "/d")
        let file = try bench.disk.open("log", .createNew)
        try bench.disk.write(file, offset: 0, [ByteSlice([1, 2, 3, 4])])
        bench.queue.read(file, offset: 1, count: 2, token: 1)
        bench.queue.read(DiskFile(id: 999), offset: 1, count: 2, token: 2)
        bench.queue.run({ disk throws(DiskError) in try disk.createDirectory("made") }, token: 3)
        bench.queue.run({ disk throws(DiskError) in try disk.remove("nothing") }, token: 4)
        #expect(turn(bench.loop) { bench.completions.count == 4 })
        var seen = Set<UInt64>()
        for completion in bench.completions {
            switch completion {
            case .read(let token, let bytes):
                #expect(token == 1 && bytes.array == [2, 3])
                seen.insert(token)
            case .readFailed(let token, let failure):
                #expect(token == 2 && failure.errno == EBADF)
                seen.insert(token)
            case .job(let token, let failure):
                #expect((token == 3 && failure == nil) || (token == 4 && failure?.errno == ENOENT))
                seen.insert(token)
            case .finished, .failed, .rewritten: Issue.record("\(completion)")
            }
        }
        #expect(seen == [1, 2, 3, 4])
    }

    @Test func workOnMessagesPassesALongComputation() throws {
        let bench = try Bench(directory.path + "/d")
        let gate = WorkQueue<Int>()
        defer { gate.close() }
        bench.queue.compute({ _ = gate.takeAll() }, in: .general, token: 1)
        bench.queue.compute({}, in: .messages, token: 2)
        #expect(turn(bench.loop) { bench.completions.count == 1 })
        guard case .job(2, nil)? = bench.completions.first else { return #expect(bench.completions.isEmpty) }
    }

    @Test func shutDownFinishesWhatIsQueued() throws {
        let bench = try Bench(directory.path + "/d")
        let file = try bench.disk.open("log", .createNew)
        for token in 0..<100 as Range<UInt64> {
            bench.queue.submit([.write(file, offset: token, [ByteSlice([UInt8(token)])]), .sync(file)], token: token)
        }
        bench.queue.shutDown()
        #expect(try bench.disk.size(file) == 100)
        bench.loop.turn(maximumWait: .zero)
        #expect(bench.finished == Array(0..<100))
    }

    // MARK: File chunks

    private func settings() -> ConnectionSettings {
        var settings = ConnectionSettings(receive: .frames(maximum: 64))
        settings.kernelBuffers = 32 * 1024
        return settings
    }

    @Test(.slow) func fileChunksAndBytesArriveInterleavedAsQueued() throws {
        let bench = try Bench(directory.path + "/d")
        let content = randomBytes(3 << 20, seed: 21)
        let file = try bench.disk.open("segment", .createNew)
        try bench.disk.write(file, offset: 0, [ByteSlice(content)])
        var expected: [UInt8] = []
        let server = try TestServer(loop: bench.loop, settings(), files: bench.queue)
        defer { server.close() }
        let client = try RawClient(port: server.port)
        #expect(turn(bench.loop) { server.recorders.count == 1 })
        let connection = try #require(server.recorders[0].connection)
        var generator = SplitMix64(seed: 22)
        for _ in 0..<150 {
            if Bool.random(using: &generator) {
                let offset = Int.random(in: 0..<content.count, using: &generator)
                let length = Int.random(in: 0...min(60_000, content.count - offset), using: &generator)
                connection.send(file: file, offset: UInt64(offset), length: length)
                expected += content[offset..<(offset + length)]
            } else {
                let bytes = randomBytes(Int.random(in: 0...9_000, using: &generator), seed: generator.next())
                connection.send(ByteSlice(bytes))
                expected += bytes
            }
        }
        #expect(connection.queuedBytes == expected.count)
        #expect(
            turn(bench.loop) {
                client.poll(limit: 50_000)
                return client.received.count >= expected.count
            })
        #expect(client.received == expected)
        #expect(turn(bench.loop) { server.recorders[0].drained == 1 })
        #expect(connection.queuedBytes == 0)
    }

    @Test(.slow) func aSlowReaderOfFilesBlocksNobody() throws {
        let bench = try Bench(directory.path + "/d")
        let content = randomBytes(4 << 20, seed: 23)
        let file = try bench.disk.open("segment", .createNew)
        try bench.disk.write(file, offset: 0, [ByteSlice(content)])
        let server = try TestServer(loop: bench.loop, settings(), files: bench.queue)
        defer { server.close() }
        let slow = try RawClient(port: server.port, receiveBuffer: 16 * 1024)
        #expect(turn(bench.loop) { server.recorders.count == 1 })
        let connection = try #require(server.recorders[0].connection)
        connection.send(file: file, offset: 0, length: content.count)
        #expect(turn(bench.loop) { connection.bytesSent > 0 && connection.isBlocked })
        bench.queue.read(file, offset: 0, count: 10, token: 5)
        #expect(turn(bench.loop) { bench.completions.count == 1 })
        #expect(
            turn(bench.loop) {
                slow.poll(limit: 200_000)
                return slow.received.count >= content.count
            })
        #expect(slow.received == content)
        // The socket may still use the file's pages.
        #expect(bench.disk.renumber(file) == nil)
    }

    @Test func onlyLargeOutputGoesToASenderAndAFullSocketHoldsNone() throws {
        let bench = try Bench(directory.path + "/d")
        let senders = try #require(bench.loop.senders)
        let server = try TestServer(loop: bench.loop, settings(), files: bench.queue)
        defer { server.close() }
        let clients = try (0..<5).map { _ in try RawClient(port: server.port, receiveBuffer: 16 * 1024) }
        #expect(turn(bench.loop) { server.recorders.count == clients.count })
        let connections = server.recorders.compactMap(\.connection)
        let content = randomBytes(8 << 20, seed: 25)
        for connection in connections { connection.send(ByteSlice(content).slice(0, 1_000)) }
        #expect(turn(bench.loop) { connections.allSatisfy { $0.queuedBytes == 0 } } && senders.sentBytes == 0)
        for connection in connections {
            for start in stride(from: 1_000, to: content.count, by: 3_000) {
                connection.send(ByteSlice(Array(content[start..<min(start + 3_000, content.count)])))
            }
        }
        // There are more clients than threads, and only the last one reads.
        #expect(turn(bench.loop) { connections.allSatisfy(\.isBlocked) } && senders.sentBytes > 0)
        #expect(connections.allSatisfy { Int($0.bytesSent) + $0.queuedBytes == content.count })
        #expect(
            turn(bench.loop) {
                clients[4].poll()
                return clients[4].received.count >= content.count
            })
        #expect(clients[4].received == content)
    }

    /// The table of open files is locked here, so each file range waits as it would for a slow disk.
    @Test(arguments: [false, true]) func fileRangesThatWaitDelayNoOtherOutput(isPeer: Bool) throws {
        let bench = try Bench(directory.path + "/d")
        let file = try bench.disk.open("segment", .createNew)
        try bench.disk.write(file, offset: 0, [ByteSlice([1, 2, 3])])
        var own = settings()
        own.isPeer = isPeer
        let servers = try [settings(), own].map { try TestServer(loop: bench.loop, $0, files: bench.queue) }
        defer { for server in servers { server.close() } }
        let clients = try [0, 0, 0, 1].map { try RawClient(port: servers[$0].port) }
        #expect(turn(bench.loop) { servers.map(\.recorders.count) == [3, 1] })
        bench.disk.table.withLock { _ in
            for recorder in servers[0].recorders { recorder.connection?.send(file: file, offset: 0, length: 3) }
            bench.loop.turn(maximumWait: .zero)
            servers[1].recorders[0].connection?.send(ByteSlice(randomBytes(100_000, seed: 26)))
            #expect(turn(bench.loop) { bench.loop.senders?.sentBytes ?? 0 > 0 })
            #expect(servers[0].recorders.allSatisfy { $0.connection?.bytesSent == 0 })
        }
        #expect(turn(bench.loop) { servers[0].recorders.allSatisfy { $0.connection?.bytesSent == 3 } })
        withExtendedLifetime(clients) {}
    }

    /// Each job that needs the disk blocks here, as a replay would.
    @Test func readsThatWaitForTheDiskDelayNeitherCachedOnesNorReplication() throws {
        let bench = try Bench(directory.path + "/d")
        let file = try bench.disk.open("segment", .createNew)
        try bench.disk.write(file, offset: 0, [ByteSlice([1, 2, 3])])
        let gates = (0..<5).map { _ in BinarySemaphore() }
        for (token, gate) in gates.enumerated() {
            let job: @Sendable (any FileReader) -> Void = { reader in
                // The page cache has nothing beyond the end, so only the second run gets a result.
                if case .success = Result(catching: { try reader.read(file, offset: 100, count: 1) }) { gate.wait() }
            }
            bench.queue.readRecords(job, token: UInt64(token))
        }
        let index = BinarySemaphore()
        bench.queue.lookUpForClient({ _ in index.wait() }, token: 9)
        bench.queue.readRecords({ _ in }, token: 10)
        bench.queue.read(file, offset: 0, count: 3, token: 11)
        #expect(turn(bench.loop) { bench.completions.count >= 2 } && bench.completions.count == 2)
        for gate in gates + [index] { gate.signal() }
        bench.queue.readRecords(file, offset: 1, count: 5, token: 12)
        #expect(turn(bench.loop) { bench.completions.count == 9 })
        #expect(
            bench.completions.contains { if case .read(12, let bytes) = $0 { bytes.array == [2, 3] } else { false } })
    }

    @Test func closingWhileASenderThreadSendsIsSafe() throws {
        let bench = try Bench(directory.path + "/d")
        let file = try bench.disk.open("segment", .createNew)
        try bench.disk.write(file, offset: 0, [ByteSlice(randomBytes(1 << 20, seed: 24))])
        let server = try TestServer(loop: bench.loop, settings(), files: bench.queue)
        defer { server.close() }
        for round in 0..<50 {
            let client = try RawClient(port: server.port)
            #expect(turn(bench.loop) { server.recorders.count == round + 1 })
            let recorder = server.recorders[round]
            recorder.connection?.send(file: file, offset: 0, length: 1 << 20)
            bench.loop.turn(maximumWait: .zero)
            if round % 2 == 0 { recorder.connection?.close(.closedLocally("test")) } else { client.close() }
            #expect(
                turn(bench.loop) {
                    client.poll()
                    return recorder.closed != nil
                })
            #expect(recorder.closeCalls == 1)
        }
        #expect(turn(bench.loop) { server.listener?.connectionCount == 0 })
    }

    @Test func aFileThatEndsEarlyClosesTheConnection() throws {
        let bench = try Bench(directory.path + "/d")
        let file = try bench.disk.open("short", .createNew)
        try bench.disk.write(file, offset: 0, [ByteSlice([1, 2, 3])])
        let server = try TestServer(loop: bench.loop, settings(), files: bench.queue)
        defer { server.close() }
        let client = try RawClient(port: server.port)
        #expect(turn(bench.loop) { server.recorders.count == 1 })
        server.recorders[0].connection?.send(file: file, offset: 0, length: 100)
        #expect(turn(bench.loop) { server.recorders[0].closed != nil })
        guard case .fileFailed(let failure) = server.recorders[0].closed else {
            Issue.record("\(String(describing: server.recorders[0].closed))")
            return
        }
        #expect(failure.path == "short")
        _ = client
    }

    @Test(.slow) func aClientThatDoesNotReadKeepsNoFileOpen() throws {
        let bench = try Bench(directory.path + "/d")
        let file = try bench.disk.open("segment", .createNew)
        try bench.disk.preallocate(file, size: 1 << 20)
        let server = try TestServer(loop: bench.loop, settings(), files: bench.queue)
        defer { server.close() }
        let slow = try RawClient(port: server.port, receiveBuffer: 16 * 1024)
        #expect(turn(bench.loop) { server.recorders.count == 1 })
        let connection = try #require(server.recorders[0].connection)
        for _ in 0..<32 { connection.send(file: file, offset: 0, length: 1 << 20) }
        #expect(turn(bench.loop) { connection.isBlocked })
        weak let open = try bench.disk.openFile(file, "test")
        bench.disk.close(file)
        #expect(open == nil)
        #expect(
            turn(bench.loop) {
                slow.poll()
                return server.recorders[0].closed != nil
            })
    }
}
