import HoldfastBackup
import HoldfastBytes
import HoldfastCLICore
import HoldfastLogStore
import HoldfastNode
import HoldfastSystemIO

/// Copies a cluster's data from one node. If that node fails, the copy continues from the next node, and the backup may
/// then end at a newer log index.
struct BackupRun {
    /// Longest time for which entries wait in memory for a full part.
    private static let partTime = Duration.seconds(1)
    /// Maximum number of times that a run copies and verifies. Each further round replaces wrong parts.
    private static let rounds = 3

    /// Error after which another node or a later attempt can succeed.
    private struct RetriableError: Error {
        let reason: String
        var isReached = true
    }

    private var nodes: AdminNodes
    private var writer: BackupWriter
    private let bytesPerSecond: Int?
    private let session = SystemEntropy().next()
    /// Log index that includes everything acknowledged before this run; nil until the leader has reported it.
    private var minimumIndex: UInt64?
    /// Whether another run would continue this one.
    private var isUnfinished = false
    private let startedAt = SystemClock.now
    /// Size of the states and entries that this run has received, in bytes.
    private(set) var copiedBytes: Int64 = 0

    init(_ nodes: AdminNodes, _ writer: BackupWriter, bytesPerSecond: Int?) {
        self.nodes = nodes
        self.writer = writer
        self.bytesPerSecond = bytesPerSecond
    }

    /// Makes the backup, and then removes all but the newest `count` backups.
    mutating func run(keeping count: Int) throws -> BackupManifest {
        defer { for warning in writer.warnings { Console.error("warning: \(warning)") } }
        for _ in 0..<Self.rounds {
            let (manifest, state) = try onAnyNode { run, node in try run.copy(from: node) }
            Progress.show("verifying the backup")
            guard try writer.finish(manifest, state: state, keeping: count) else { continue }
            isUnfinished = false
            if let reused = writer.reusedEntries, reused > 0 {
                Console.error("continuing earlier backups: \(reused.grouped) entries were already copied")
            }
            return manifest
        }
        throw BackupError("the entries are still damaged after being rewritten; check the disk")
    }

    /// Tells the cluster that the backup is complete. It sends a duration, because this machine's clock may differ.
    mutating func recordCompletion() throws {
        _ = try onAnyNode { run, node in
            try run.request(node, "done", ["milliseconds": UInt64((SystemClock.now - run.startedAt).wholeMilliseconds)])
        }
    }

    private mutating func onAnyNode<Value>(_ body: (inout Self, AdminAddress) throws -> Value) throws -> Value {
        nodes.restart()
        while true {
            var failures: [RetriableError] = []
            for node in nodes.addresses {
                do {
                    return try body(&self, node)
                } catch let failure as RetriableError {
                    failures.append(failure)
                }
            }
            let advice = isUnfinished ? ["run the same command again to resume this backup"] : []
            let reason = (failures.map(\.reason) + advice).joined(separator: "; ")
            try nodes.pause(reason, isReached: failures.contains(where: \.isReached))
        }
    }

    private mutating func copy(from node: AdminAddress) throws -> (BackupManifest, state: ByteSlice) {
        guard let index = try minimumIndex ?? UInt64(request(node, "index").text) else {
            throw CommandError.failed("\(node) is not the admin port of a Holdfast node")
        }
        minimumIndex = index
        let manifest = try BackupManifest(decoding: try request(node, "begin", ["index": index]))
        var state = ByteWriter()
        while state.count < manifest.stateLength {
            let piece = try request(node, "state", ["offset": UInt64(state.count)])
            if piece.isEmpty { throw RetriableError(reason: "\(node) sent an incomplete state") }
            state.bytes(piece)
            copiedBytes += Int64(piece.count)
        }
        for missing in try writer.begin(manifest) {
            var next = missing.lowerBound
            while next < missing.upperBound {
                Progress.show("copying entry \(next) of \(manifest.last.index) from \(node)")
                next = try copyPart(of: next..<missing.upperBound, from: node)
                isUnfinished = true
                nodes.restart()
            }
        }
        _ = try request(node, "end")
        return (manifest, state.finish())
    }

    /// Copies the first entries of `range` into one part. Returns the index after them.
    private mutating func copyPart(of range: Range<UInt64>, from node: AdminAddress) throws -> UInt64 {
        let start = SystemClock.now
        var elapsed: Duration { SystemClock.now - start }
        let pieceBytes = bytesPerSecond.map { $0 / 4 } ?? BackupServer.chunkBytes
        var pieces: [ByteSlice] = []
        var next = range.lowerBound
        var bytes = 0
        var timeMs = Int64(0)
        repeat {
            let piece: ByteSlice
            do {
                piece = try request(
                    node, "entries", ["first": next, "last": range.upperBound - 1, "bytes": UInt64(pieceBytes)])
                let entries = try BackupPart.decode(piece, first: next)
                next += UInt64(entries.count)
                timeMs = entries[entries.count - 1].timestamp
            } catch {
                // Store the entries received so far: the next node's copy of them may be damaged.
                if !pieces.isEmpty { try writer.store(range.lowerBound..<next, timeMs: timeMs, pieces) }
                throw error is DecodeError ? RetriableError(reason: "\(node) sent damaged entries: \(error)") : error
            }
            pieces.append(piece)
            bytes += piece.count
            copiedBytes += Int64(piece.count)
            if let bytesPerSecond {
                let due = Duration.seconds(bytes) / bytesPerSecond
                SystemClock.sleep(for: due - min(due, elapsed))
            }
        } while next < range.upperBound && bytes < BackupWriter.partBytes && elapsed < Self.partTime
        try writer.store(range.lowerBound..<next, timeMs: timeMs, pieces)
        return next
    }

    /// Sends the backup request `action` to `node`, and returns the response body. All but "index" and "done" carry
    /// the session id. Parameters are sent as strings, because they may exceed `Int64`.
    private func request(
        _ node: AdminAddress, _ action: String, _ parameters: KeyValuePairs<String, UInt64> = [:]
    ) throws -> ByteSlice {
        let id = action == "index" || action == "done" ? [] : [("session", session)]
        let numbers = id + parameters.map { ($0.key, $0.value) }
        let body = JSONValue.object(numbers.map { ($0.0, .string("\($0.1)")) }).encoded
        let response: BlockingHTTP.Response
        do throws(BlockingError) {
            response = try BlockingHTTP.post(
                node, path: AdminNodes.apiPrefix + "/backup/\(action)", json: body,
                token: nodes.token, connectMilliseconds: nodes.connectMilliseconds, timeoutMilliseconds: 15_000,
                maximum: LogEntry.maximumPayload + (1 << 20))
        } catch {
            throw RetriableError(reason: error.description, isReached: error.wasConnected)
        }
        if response.status == 200 { return response.body }
        let message = AdminErrorResponse(response).message
        if response.status >= 500 { throw RetriableError(reason: message) }
        throw CommandError.failed("\(node): \(message)")
    }
}
