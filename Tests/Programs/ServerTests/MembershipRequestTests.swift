import HoldfastBytes
import HoldfastNode
import HoldfastPorts
import HoldfastRaft
import Testing

@testable import HoldfastAdminAPI
@testable import HoldfastAdminCore

@Suite struct MembershipRequestTests {
    private func refusal(_ path: String, _ body: String) -> (status: Int, message: String)? {
        do throws(AdminError) {
            _ = try MembershipRequest(Parameters(path: ByteString(path), body: ByteSlice(utf8: body)))
            return nil
        } catch {
            return (error.status, error.message)
        }
    }

    @Test func validRequestsAreParsed() throws {
        let body = #"{"node": 4, "peer": "[::1]:7004", "kafka": "kafka4:9092"}"#
        guard
            case .add(NodeID(4), let peer, let listeners) = try MembershipRequest(
                Parameters(path: "/cluster/add", body: ByteSlice(utf8: body)))
        else {
            Issue.record("not understood as adding node 4")
            return
        }
        #expect(peer == Endpoint(host: "::1", port: 7004) && "\(peer)" == "[::1]:7004")
        #expect(listeners == [ListenerAddress("kafka", Endpoint(host: "kafka4", port: 9092))])
        #expect(refusal("/cluster/add", #"{"node": 4, "peer": "a:1"}"#) == nil, "the node tells that itself")
        for path in ["promote", "remove", "transfer"] { #expect(refusal("/cluster/\(path)", #"{"node":2}"#) == nil) }
    }

    @Test(arguments: [
        ("/cluster/remove", "", "not JSON"), ("/cluster/remove", "[]", "not a JSON object"),
        ("/cluster/remove", "{}", "'node'"), ("/cluster/remove", #"{"node":0}"#, "'node'"),
        ("/cluster/remove", #"{"node":2147483648}"#, "'node'"), ("/cluster/remove", #"{"node":1.5}"#, "'node'"),
        ("/cluster/remove", #"{"node":1,"force":true}"#, "'force'"), ("/cluster/add", #"{"node":1}"#, "'peer'"),
        ("/cluster/add", #"{"node":1,"peer":"here","kafka":"a:1"}"#, "'here', not HOST:PORT"),
        ("/cluster/add", #"{"node":1,"peer":"a:1","kafka":"a:0"}"#, "'kafka'"),
        ("/cluster/add", #"{"node":1,"peer":"0.0.0.0:1"}"#, "cannot be connected to"),
    ])
    func invalidFieldsAreNamed(_ path: String, _ body: String, _ named: String) throws {
        let refused = try #require(refusal(path, body))
        #expect(refused.status == 400 && refused.message.contains(named), "\(refused)")
    }

    @Test func hostsThatCannotBeStoredAreRefused() {
        let host = String(repeating: "a", count: 256)
        #expect(refusal("/cluster/add", #"{"node":1,"peer":"\#(host):1","kafka":"a:1"}"#)?.status == 400)
        #expect(refusal("/cluster/split", #"{"node":1}"#)?.status == 404)
    }

    @Test func aRefusalNamesTheNodesThatAreMissing() {
        let error = AdminError(.noQuorum(working: 2, needed: 3, unreachable: [2], behind: [5]), node: "4", members: "")
        #expect(error.message.contains("node 2 is not responding, node 5 has not caught up"))
    }

    /// Programs decide by the code whether to try again.
    @Test func everyRefusalHasItsCode() {
        let refusals: [(ChangeRefusalReason, Int, String)] = [
            (.notLeader(leader: 2), 503, "no-leader"), (.notReady, 503, "not-ready"),
            (.transferring, 503, "transferring"), (.pending(index: 7), 409, "change-pending"),
            (.alreadyMember, 409, "already-member"), (.unknownMember, 404, "not-a-member"),
            (.lastVoter, 409, "last-voter"), (.notCaughtUp(matched: 1, last: 9, answers: true), 409, "not-caught-up"),
            (.noQuorum(working: 1, needed: 2, unreachable: [2], behind: []), 409, "no-quorum"),
        ]
        for (refusal, status, code) in refusals {
            let error = AdminError(refusal, node: "4", members: "1, 2")
            #expect(error.status == status && error.code == code && !error.message.isEmpty)
        }
    }
}
