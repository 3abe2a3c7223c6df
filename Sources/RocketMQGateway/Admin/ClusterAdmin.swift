import HoldfastAccess
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastNode
import HoldfastPorts
import HoldfastRocketMQWire

/// Describes the cluster and this node. It needs no leader, so an operator can look at a broken cluster.
final class ClusterAdmin {
    /// Interval over which rates are measured.
    private static let rateInterval = Duration.seconds(10)

    private unowned let gateway: RocketMQGateway
    private var hub: GatewayHub { gateway.hub }
    private var sample: (time: Instant, traffic: Traffic)
    /// Messages a second that were stored and pulled in the last interval.
    private var rates = (stored: 0.0, pulled: 0.0)

    init(_ gateway: RocketMQGateway) {
        self.gateway = gateway
        sample = (gateway.hub.now, gateway.totalTraffic)
    }

    /// Address of the leader if that is another node; nil if clients of this listener cannot reach such a node.
    func otherLeader(for listener: ClientListener) -> Endpoint? {
        guard let leader = hub.replica.leaderID, hub.node.connectedPeers.contains(leader) else { return nil }
        return hub.replica.membership.advertisement(of: leader).endpoint(of: listener.name)
    }

    /// Handles the request for the brokers of the cluster (106). The leader is the master. A follower's broker id is
    /// its node id. Nodes that are down are left out, because tools send a change to each node in the list.
    func describeCluster(_ request: Request) {
        let (replica, listener) = (hub.replica, request.session.link.client.listener)
        let nodes = replica.membership.announcedVoters.filter(hub.node.connectedPeers.contains)
        var endpoints = nodes.compactMap { node in
            replica.membership.advertisement(of: node).endpoint(of: listener.name).map { (node: node, endpoint: $0) }
        }
        if let own = gateway.routes.ownAddress(of: listener) { endpoints.append((replica.node, own.endpoint)) }
        let master = endpoints.first { $0.node == replica.leaderID }?.node ?? endpoints.last?.node
        let addresses: [(ByteString, JSONValue)] = endpoints.map {
            ($0.node == master ? "0" : "\($0.node)", JSONValue.string("\($0.endpoint)"))
        }
        let broker = JSONValue.object([
            ("brokerAddrs", .object(addresses)), ("brokerName", .name(Routes.brokerName)),
            ("cluster", .name(Routes.clusterName)),
        ])
        let json = JSONValue.object([
            ("brokerAddrTable", .object([(Routes.brokerName, broker)])),
            ("clusterAddrTable", .object([(Routes.clusterName, .array([.name(Routes.brokerName)]))])),
        ])
        request.respond(body: json.body)
    }

    /// Handles the request for the state of this node (28).
    func describeNode(_ request: Request) throws(RocketMQError) {
        try request.responder.requireDescribingCluster()
        let (status, traffic) = (hub.node.status, gateway.totalTraffic)
        var values: [(ByteString, ByteString)] = [
            ("brokerVersionDesc", "Holdfast"), ("brokerVersion", "\(RemotingCommand.ownVersion)"),
            ("brokerActive", "\(status.leader != nil)"), ("nodeId", "\(status.node)"),
            ("leaderId", status.leader.map { "\($0)" } ?? "none"), ("term", "\(status.term)"),
            ("commitIndex", "\(status.commitIndex)"), ("appliedIndex", "\(status.appliedIndex)"),
            ("putMessageTimesTotal", "\(traffic.recordsIn)"), ("putMessageSizeTotal", "\(traffic.bytesIn)"),
            ("putTps", "\(rates.stored)"), ("getTransferredTps", "\(rates.pulled)"),
            // RocketMQ 4 spells the name this way.
            ("getTransferedTps", "\(rates.pulled)"),
        ]
        if let space = status.diskSpace?.space, space.total > 0 {
            values.append(("commitLogDiskRatio", "\(1 - Double(space.free) / Double(space.total))"))
        }
        // `clusterList` has columns for these values, which a node does not have.
        for pool in ["send", "pull"] {
            values += [("\(pool)ThreadPoolQueueSize", "-"), ("\(pool)ThreadPoolQueueHeadWaitTimeMills", "-")]
        }
        values.append(("pageCacheLockTimeMills", "-"))
        request.respond(body: JSONValue.object([("table", .object(values.map { ($0, .name($1)) }))]).body)
    }

    func tick(now: Instant) {
        guard now - sample.time >= Self.rateInterval else { return }
        let (traffic, seconds) = (gateway.totalTraffic, (now - sample.time).fractional(.seconds))
        rates = (
            Double(traffic.recordsIn - sample.traffic.recordsIn) / seconds,
            Double(traffic.recordsOut - sample.traffic.recordsOut) / seconds
        )
        sample = (now, traffic)
    }
}
