import HoldfastAccess
import HoldfastBroker
import HoldfastBytes
import HoldfastOperations

/// Like a `LeaderCall`, for a request of a client. The leader's handler gets that client's `Permissions`.
package protocol ClientCall: BinaryCodable {
    associatedtype Response: BinaryCodable
    static var id: CallID { get }
    static var level: ClusterLevel { get }
}

/// A `ClientCall` on its way to the leader.
struct IdentifiedCall<Call: ClientCall>: LeaderCall {
    typealias Response = Call.Response
    static var id: CallID { Call.id }
    static var level: ClusterLevel { Call.level }

    let client: ClientIdentity
    let call: Call

    init(_ call: Call, of client: ClientIdentity) {
        self.client = client
        self.call = call
    }
    init(from reader: inout ByteReader) throws(DecodeError) {
        client = try reader.read()
        call = try reader.read()
    }
    func encode(into writer: inout ByteWriter) { writer.write(client, call) }
}

extension LeaderProxy {
    /// Runs a call on the leader, for a client. The leader may have newer rules, so the error can be `notAllowed` even
    /// if this node has allowed the request. A call that has a limit of its own is not `isCharged` to the client.
    package func call<Call: ClientCall>(
        _ call: Call, for permissions: Permissions, isCharged: Bool = true, deadline: Instant,
        completion: @escaping (Result<Call.Response, OperationError>) -> Void
    ) {
        self.call(
            IdentifiedCall(call, of: permissions.client), for: isCharged ? permissions.quotaUsage : nil,
            deadline: deadline,
            completion: completion)
    }

    /// Sets the handler for the client calls of one kind. It gets the client's permissions on the leader.
    package func serve<Call: ClientCall>(
        _ kind: Call.Type,
        _ handler:
            @escaping (Call, Permissions, CallingNode, @escaping (Result<Call.Response, OperationError>) -> Void) ->
            Void
    ) {
        serve(IdentifiedCall<Call>.self) { [unowned server] identified, caller, respond in
            let permissions = server.permissions(of: identified.client)
            permissions.beginRequest()
            handler(identified.call, permissions, caller, respond)
        }
    }
}
