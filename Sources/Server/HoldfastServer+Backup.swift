import HoldfastBytes
import HoldfastLogStore
import HoldfastNode
import HoldfastSystemIO

/// Requests of `holdfast backup`. They reveal all records, so they use POST, which needs the admin token.
extension HoldfastServer {
    static let backupIndexPath = "/backup/index"

    func answerBackup(_ request: HTTPRequest, _ answer: @escaping (HTTPResponse) -> Void) {
        func number(_ name: String) throws(AdminProblem) -> UInt64 {
            guard let value = request.query(name).flatMap({ UInt64($0) }) else {
                throw .badRequest("\(request.path) needs a number in the parameter '\(name)'")
            }
            return value
        }
        let send = { (result: Result<ByteSlice, BackupError>) in
            switch result {
            case .success(let bytes): answer(HTTPResponse(contentType: "application/octet-stream", body: bytes))
            case .failure(let error): answer(AdminProblem(503, "backup-interrupted", error.description).response)
            }
        }
        let replica = node.replica
        do throws(AdminProblem) {
            switch request.path {
            case Self.backupIndexPath where replica.isLeader: answerBackupIndex(answer)
            case Self.backupIndexPath: passOn(path: request.path, .empty, answer)
            case "/backup/begin":
                let (session, index) = (try number("session"), try number("index"))
                replica.backups.begin(session, of: node.identity.cluster, including: index) { [logger] result in
                    if case .success(let begun) = result { logger.info("backup begins", ["index": begun.last.index]) }
                    send(result.map { $0.encoded() })
                }
            case "/backup/state": send(replica.backups.state(try number("session"), from: try number("offset")))
            case "/backup/entries":
                let (first, last) = (try number("first"), try number("last"))
                guard first <= last else { throw .badRequest("first (\(first)) is after last (\(last))") }
                let bytes = Int(clamping: try number("bytes"))
                replica.backups.entries(try number("session"), first...last, maximumBytes: bytes, send)
            case "/backup/end":
                replica.backups.end(try number("session"))
                send(.success(.empty))
            default: answer(.notFound)
            }
        } catch {
            answer(error.response)
        }
    }

    /// Answers with a log index that includes everything committed so far. Confirms leadership first: a deposed leader
    /// may lack acknowledged entries.
    func answerBackupIndex(_ answer: @escaping (HTTPResponse) -> Void) {
        node.replica.readBarrier { [unowned self] isLeader in
            guard isLeader else { return answer(AdminProblem.noLeader("\(configuration.node)").response) }
            answer(.json("\(node.replica.appliedIndex)"))
        }
    }
}
