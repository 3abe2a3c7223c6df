import HoldfastBroker
import HoldfastBytes
import HoldfastNode
import HoldfastRaft
import HoldfastSystemIO

/// Reason to refuse a request of the admin port: a text for people, and a code for programs, which never changes.
struct AdminProblem: Error {
    let status: Int
    let code: String
    let words: String

    init(_ status: Int, _ code: String, _ words: String) {
        self.status = status
        self.code = code
        self.words = words
    }

    static func badRequest(_ words: String) -> AdminProblem { AdminProblem(400, "bad-request", words) }

    static let noAnswer = AdminProblem(
        504, "no-answer", "the leader did not answer; it may have carried out the request")

    static let outcomeUnknown = AdminProblem(
        503, "outcome-unknown", "leadership was lost before the change was committed; it may take effect later")

    static let notReady = AdminProblem(503, "not-ready", "the leader is new and not ready yet; ask again")

    static func noLeader(_ node: String) -> AdminProblem {
        AdminProblem(503, "no-leader", "node \(node) knows no leader; check that a majority of the nodes is running")
    }

    /// Describes why Raft has refused a change of the membership. `node` is the member that the change concerns.
    init(_ refusal: ChangeRefusal, node: String, members: String) {
        switch refusal {
        case .notLeader: self.init(503, "no-leader", "leadership was lost; ask again")
        case .notReady: self = .notReady
        case .transferring: self.init(503, "transferring", "leadership is being handed over; ask again")
        case .pending(let index):
            self.init(409, "change-pending", "an earlier change (entry \(index)) is not committed yet; ask again")
        case .alreadyMember: self.init(409, "already-member", "node \(node) is already a member; members: \(members)")
        case .unknownMember: self.init(404, "not-a-member", "node \(node) is not a member; members: \(members)")
        case .lastVoter: self.init(409, "last-voter", "node \(node) is the only voter")
        case .notCaughtUp(let matched, let last):
            self.init(
                409, "not-caught-up",
                "node \(node) has log entries up to \(matched) of \(last) on its disk; ask again later")
        case .noQuorum(let reachable, let needed):
            self.init(
                409, "no-quorum",
                "after this change only \(reachable) voters could be reached, but \(needed) are needed to store "
                    + "anything; start the others first")
        }
    }

    init(_ obstacle: UpgradeObstacle) {
        switch obstacle {
        case .absent(let node):
            self.init(409, "member-absent", "node \(node) is not connected; start it, or remove it from the cluster")
        case .olderBuild(let node, let levels):
            self.init(409, "older-build", "node \(node) supports only \(levels.words); restart it with the new build")
        }
    }

    var response: HTTPResponse {
        let document = JSONValue.object([("error", .string(words)), ("code", .string(code))])
        return .json(document.encoded + "\n", status: status)
    }
}

extension ByteSlice {
    /// Members of the JSON object that is the body of a request.
    func jsonMembers() throws(AdminProblem) -> [(String, JSONValue)] {
        guard let text = withUnsafeBytes({ String(validating: $0, as: UTF8.self) }) else {
            throw .badRequest("the body is not UTF-8")
        }
        let document: JSONValue
        do {
            document = try JSONValue(parsing: text)
        } catch {
            throw .badRequest("the body is \(error)")
        }
        guard case .object(let members) = document else { throw .badRequest("the body is not a JSON object") }
        return members
    }
}
