import HoldfastAdminCore
import HoldfastBackup
import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastLogStore
import HoldfastMonitoring
import HoldfastNode
import HoldfastOperations
import HoldfastSystemIO

/// Requests of `holdfast backup`. They reveal all records, so they use POST, which needs a token.
package final class BackupResource: AdminHandler {
    package let context: AdminContext

    init(_ context: AdminContext) { self.context = context }

    /// Responds with a log index that includes everything committed so far. Confirms leadership first: a deposed leader
    /// may lack acknowledged entries.
    func committedIndex(_ parameters: inout Parameters, _ respond: @escaping Responder) throws(AdminError) {
        try parameters.finish()
        replica.readBarrier { [self] isLeader in
            respond(isLeader ? .json("\(replica.appliedIndex)") : AdminError.noLeader(localID).response)
        }
    }

    package func begin(_ parameters: inout Parameters, _ respond: @escaping Responder) throws(AdminError) {
        let session = try parameters.unsigned("session")
        let index = try parameters.unsigned("index")
        try parameters.finish()
        guard !replica.hasDiverged else {
            throw AdminError(503, "states-differ", "this node has a different state from the majority; use another")
        }
        replica.backups.begin(session, of: node.identity.cluster, including: index) { [context] result in
            if case .success(let begun) = result { context.logger.info("backup started", ["index": begun.last.index]) }
            respond(Self.response(result.map { $0.encoded() }))
        }
    }

    func readState(_ parameters: inout Parameters, _ respond: @escaping Responder) throws(AdminError) {
        let session = try parameters.unsigned("session")
        let offset = try parameters.unsigned("offset")
        try parameters.finish()
        respond(Self.response(replica.backups.state(session, from: offset)))
    }

    func readEntries(_ parameters: inout Parameters, _ respond: @escaping Responder) throws(AdminError) {
        let session = try parameters.unsigned("session")
        let bytes = Int(clamping: try parameters.unsigned("bytes"))
        let first = try parameters.unsigned("first")
        let last = try parameters.unsigned("last")
        try parameters.finish()
        guard first <= last else { throw .badRequest("first (\(first)) is after last (\(last))") }
        replica.backups.entries(session, first...last, maximumBytes: bytes) { respond(Self.response($0)) }
    }

    package func end(_ parameters: inout Parameters, _ respond: @escaping Responder) throws(AdminError) {
        let session = try parameters.unsigned("session")
        try parameters.finish()
        replica.backups.end(session)
        respond(Document([]).response)
    }

    /// Stores the start time of a complete backup in the log, so that every node knows it, even after a restart.
    func recordCompletion(_ parameters: inout Parameters, _ respond: @escaping Responder) throws(AdminError) {
        let elapsed = Int64(clamping: try parameters.unsigned("milliseconds"))
        try beginChange(parameters)
        let start = max(hub.agreedMilliseconds - elapsed, 0)
        let backup = CompletedBackup(cluster: "\(node.identity.cluster)", startedAt: start)
        hub.submit([.backups(.recordBackup(backup))], for: try parameters.caller.nodePermissions(in: hub)) { [self] in
            acknowledge(respond)(OperationError($0[0]))
        }
    }

    private static func response(_ result: Result<ByteSlice, BackupError>) -> HTTPResponse {
        switch result {
        case .success(let bytes): HTTPResponse(contentType: "application/octet-stream", body: bytes)
        case .failure(let error): AdminError(503, "backup-interrupted", error.description).response
        }
    }
}

extension Parameters {
    /// Reads a required unsigned 64-bit integer. It may be given as a string, because `JSONValue` holds only `Int64`.
    fileprivate mutating func unsigned(_ name: ByteString) throws(AdminError) -> UInt64 {
        let value = take(name)
        guard let number = value?.int.flatMap({ UInt64(exactly: $0) }) ?? value?.text.flatMap({ UInt64($0) }) else {
            throw .badRequest("\(path) needs a number in the parameter '\(name)'")
        }
        return number
    }
}
