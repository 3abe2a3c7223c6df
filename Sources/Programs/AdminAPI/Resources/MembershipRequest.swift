import HoldfastAdminCore
import HoldfastBytes
import HoldfastConfiguration
import HoldfastNode
import HoldfastPorts
import HoldfastSystemIO

/// Request of the admin API that changes the membership, the leader or the cluster level (the format version that all
/// nodes use).
enum MembershipRequest {
    /// Adds a node as a learner. `listeners` has those of its client addresses that the caller knows. The node
    /// announces all its addresses after it has joined.
    case add(NodeID, peer: Endpoint, listeners: [ListenerAddress])
    case promote(NodeID)
    case remove(NodeID)
    case transfer(NodeID)
    case upgrade

    init(_ parameters: Parameters) throws(AdminError) {
        let path = parameters.path
        let members = parameters.unread
        let document = JSONValue.object(members)
        let known: [String]
        switch path {
        case "/cluster/add":
            let names = Protocols.all.compactMap { $0.advertisedListener }
            known = ["node", "peer"] + names
            let node = try Self.node(document)
            let peer = try Self.endpoint("peer", document)
            let listeners = try names.filter { document[$0] != nil }.map { name throws(AdminError) in
                ListenerAddress(name, try Self.endpoint(name, document))
            }
            self = .add(node, peer: peer, listeners: listeners)
        case "/cluster/promote":
            self = .promote(try Self.node(document))
            known = ["node"]
        case "/cluster/remove":
            self = .remove(try Self.node(document))
            known = ["node"]
        case "/cluster/transfer":
            self = .transfer(try Self.node(document))
            known = ["node"]
        case "/cluster/upgrade":
            self = .upgrade
            known = []
        default: throw .unknownPath(path)
        }
        if let other = members.first(where: { member in !known.contains { ByteString($0) == member.0 } }) {
            throw .badRequest("unknown field '\(other.0)'")
        }
    }

    private static func node(_ document: JSONValue) throws(AdminError) -> NodeID {
        guard let number = document["node"]?.int, (1...Int64(Int32.max)).contains(number) else {
            throw .badRequest("'node' is not a node id")
        }
        return NodeID(UInt32(number))
    }

    private static func endpoint(_ name: String, _ document: JSONValue) throws(AdminError) -> Endpoint {
        guard let text = document[name]?.text else { throw .badRequest("'\(name)' is missing") }
        guard text.utf8.allSatisfy({ $0 < 0x80 }), let address = Address(text) else {
            throw .badRequest("'\(name)' is '\(text)', not HOST:PORT")
        }
        guard address.isReachable else {
            throw .badRequest("'\(name)' is \(address): that address cannot be connected to")
        }
        return address.endpoint
    }
}
