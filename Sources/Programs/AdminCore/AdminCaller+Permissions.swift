import HoldfastAccess
import HoldfastBroker
import HoldfastGatewayCore
import HoldfastOperations

extension AdminCaller {
    /// Permissions with which the hub's operations act for this caller. They are the node's own if no access rule
    /// applies. The operation's author, usually `principal`, owns the things that such a caller makes.
    package func permissions(in hub: GatewayHub) throws(AdminError) -> Permissions {
        switch authority {
        case .nothing: throw .authenticationFailed
        case .unlimited: return hub.authorizer.nodePermissions
        case .user(let permissions), .anonymous(let permissions): return permissions
        }
    }

    /// The node's own permissions, for commands that only nodes make. Throws unless this caller may alter the cluster.
    package func nodePermissions(in hub: GatewayHub) throws(AdminError) -> Permissions {
        if try permissions(in: hub).mustRefuse(.alter, .cluster, AclResource.clusterName) {
            throw AdminError(.refused(.notAllowed(.cluster)))
        }
        return hub.authorizer.nodePermissions
    }

    package func grant(_ operation: AclOperation, on topic: Topic, in hub: GatewayHub) throws(AdminError) -> Grant {
        guard let grant = try permissions(in: hub).grant(operation, onTopicOrQueue: topic.number) else {
            throw AdminError(.refused(.notAllowed(.topic)))
        }
        return grant
    }
}
