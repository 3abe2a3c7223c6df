import HoldfastBytes
import HoldfastNode
import HoldfastPorts
import HoldfastSystemIO

/// Request of the admin port that changes the membership, the leader or the cluster level.
enum MembershipRequest {
    /// `kafka` is the new node's Kafka address; nil if it is not known yet. The node announces it after joining.
    case add(NodeID, peer: Endpoint, kafka: Endpoint?)
    case promote(NodeID)
    case remove(NodeID)
    case transfer(NodeID)
    case upgrade

    init(path: String, body: ByteSlice) throws(AdminProblem) {
        let members = try body.jsonMembers()
        let document = JSONValue.object(members)
        let known: [String]
        switch path {
        case "/cluster/add":
            known = ["node", "peer", "kafka"]
            self = .add(
                try Self.node(document), peer: try Self.endpoint("peer", document),
                kafka: document["kafka"] == nil ? nil : try Self.endpoint("kafka", document))
        case "/cluster/promote": (self, known) = (.promote(try Self.node(document)), ["node"])
        case "/cluster/remove": (self, known) = (.remove(try Self.node(document)), ["node"])
        case "/cluster/transfer": (self, known) = (.transfer(try Self.node(document)), ["node"])
        case "/cluster/upgrade": (self, known) = (.upgrade, [])
        default: throw AdminProblem(404, "not-found", "there is no \(path)")
        }
        if let other = members.first(where: { !known.contains($0.0) }) {
            throw .badRequest("unknown member '\(other.0)'")
        }
    }

    private static func node(_ document: JSONValue) throws(AdminProblem) -> NodeID {
        guard let number = document["node"]?.int, (1...Int64(Int32.max)).contains(number) else {
            throw .badRequest("'node' is not a node's number")
        }
        return NodeID(UInt32(number))
    }

    private static func endpoint(_ name: String, _ document: JSONValue) throws(AdminProblem) -> Endpoint {
        guard let text = document[name]?.text else { throw .badRequest("'\(name)' is missing") }
        guard let address = Address(text) else { throw .badRequest("'\(name)' is '\(text)', not HOST:PORT") }
        guard address.isReachable else { throw .badRequest("'\(name)' is \(address): nobody can connect to that") }
        return address.endpoint
    }
}
