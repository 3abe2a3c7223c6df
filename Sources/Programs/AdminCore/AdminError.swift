import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastNode
import HoldfastOperations
import HoldfastPorts
import HoldfastRaft
import HoldfastReports
import HoldfastSystemIO

/// Error response of the admin port. `message` is for people; `code` is for programs, and never changes.
package struct AdminError: Error {
    package let status: Int
    package let code: String
    package let message: String

    package init(_ status: Int, _ code: String, _ message: String) {
        self.status = status
        self.code = code
        self.message = message
    }

    package static func badRequest(_ message: String) -> AdminError { AdminError(400, "bad-request", message) }

    package static func unknownPath(_ path: ByteString) -> AdminError {
        AdminError(404, "not-found", "there is no \(path)")
    }

    package static func wrongMethod(_ path: ByteString, expected: String) -> AdminError {
        AdminError(405, "bad-request", "\(path) requires \(expected)")
    }

    package static let noResponse = AdminError(
        504, "no-answer", "the leader did not respond; it may have carried out the request")

    package static let outcomeUnknown = AdminError(
        503, "outcome-unknown", "leadership was lost before the change was committed; it may take effect later")

    package static let notReady = AdminError(
        503, "not-ready", "the leader is not ready yet; try again, and see 'holdfast status' if this lasts")

    package static let unverifiedRefusal = AdminError(
        503, "not-ready", "this node would refuse the request, but may not know the newest users and permissions")

    package static func noLeader(_ node: NodeID) -> AdminError {
        AdminError(503, "no-leader", "node \(node) has no leader; a majority must be running and reach each other")
    }

    /// Describes why Raft has refused a change of the membership. `node` is the member that the change concerns.
    package init(_ refusal: ChangeRefusalReason, node: String, members: String) {
        switch refusal {
        case .notLeader: self.init(503, "no-leader", "leadership was lost; try again")
        case .notReady: self = .notReady
        case .transferring: self.init(503, "transferring", "leadership is being handed over; try again")
        case .pending(let index):
            self.init(409, "change-pending", "an earlier change (entry \(index)) is not committed yet; try again")
        case .alreadyMember: self.init(409, "already-member", "node \(node) is already a member; members: \(members)")
        case .unknownMember: self.init(404, "not-a-member", "node \(node) is not a member; members: \(members)")
        case .lastVoter: self.init(409, "last-voter", "node \(node) is the only voter")
        case .notCaughtUp(let matched, let last, let answers):
            let state = answers ? "has not caught up" : "is not responding"
            self.init(
                409, "not-caught-up",
                "node \(node) \(state); it has log entries up to \(matched) of \(last) on its disk; try again later")
        case .noQuorum(let working, let needed, let unreachable, let behind):
            let causes =
                unreachable.map { "node \($0) is not responding" } + behind.map { "node \($0) has not caught up" }
            self.init(
                409, "no-quorum",
                "after this change only \(working) of the voters would be available, but \(needed) are needed: "
                    + causes.joined(separator: ", ") + "; start the others first, and let them catch up")
        }
    }

    package init(_ obstacle: UpgradeError) {
        switch obstacle {
        case .absent(let node):
            self.init(409, "member-absent", "node \(node) is not responding; start it, or remove it from the cluster")
        case .olderBuild(let node, let levels):
            self.init(409, "older-build", "node \(node) supports only \(levels.words); restart it with the new build")
        }
    }

    package init(_ error: OperationError) {
        switch error {
        case .unknownTopic, .refused(.unknownTopic), .refused(.unknownPartition):
            self.init(404, "not-found", "there is no such topic")
        case .refused(.unknownGroup): self.init(404, "not-found", "there is no such group")
        case .refused(.groupNotEmpty): self.init(409, "conflict", "the group has members; stop them first")
        case .refused(let error):
            switch error {
            case .notAllowed: self.init(403, "missing-permission", error.description)
            case .topicExists, .recordsAreRedriven: self.init(409, "conflict", error.description)
            case .offsetsExhausted, .offsetMismatch, .staleReplacement, .originalInTransaction, .shardUnreachable:
                self.init(503, "refused", error.description)
            case .entryFull, .queueFull: self.init(503, "outcome-unknown", error.description)
            default: self = .badRequest(error.description)
            }
        case .reservedTopic(let reason): self = .badRequest(reason)
        case .emptyGroupName: self = .badRequest("the group name is empty")
        case .notLeader: self = .outcomeUnknown
        case .timedOut: self.init(503, "outcome-unknown", "the change was not committed in time; it may take effect")
        case .writesBlocked: self.init(503, "refused", "records are refused because disks are low on space")
        case .unreadable: self.init(503, "refused", "the log cannot be read now; try again")
        case .notEnoughReplicas:
            self.init(503, "refused", "fewer nodes are reachable than min.insync.replicas requires")
        case .notEnoughReplicasAfterAppend:
            self.init(503, "outcome-unknown", "the message has fewer copies than min.insync.replicas requires")
        }
    }

    package var response: HTTPResponse {
        let report: Report<ErrorFields> = [\.error: message, \.code: code]
        return .json(report.jsonValue.encoded + "\n", status: status)
    }
}

/// Runs `body`, and responds with its error if it throws one.
package func respondToErrors(_ respond: Responder, _ body: () throws(AdminError) -> Void) {
    do {
        try body()
    } catch {
        respond(error.response)
    }
}

extension ByteSlice {
    /// Parses the body of a request as a JSON object, and returns its members.
    package func jsonMembers() throws(AdminError) -> [(ByteString, JSONValue)] {
        let document: JSONValue
        do {
            document = try JSONValue(parsing: UserText(self).string)
        } catch {
            throw .badRequest("the body is \(error)")
        }
        guard case .object(let members) = document else { throw .badRequest("the body is not a JSON object") }
        return members
    }
}

extension AdminError {
    package init(_ error: UserError) {
        switch error {
        case .invalid(let reason): self = .badRequest(reason)
        case .unknownUser(let name):
            let advice = name.hasPrefix("User:") ? "; omit the prefix 'User:'" : ""
            self.init(404, "not-found", "there is no user '\(name.prefix(255))'\(advice)")
        case .unknownVirtualHost(let name): self.init(404, "not-found", "no vhost '\(name.escaped)'")
        case .noPermission: self.init(404, "not-found", "the user has no permission in this virtual host")
        case .failed(let error): self.init(error)
        }
    }
}
