import HoldfastAccess
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastNode
import HoldfastPorts
import HoldfastQueues
import HoldfastRocketMQWire

/// Describes the cluster and this node. It needs no leader, so an operator can look at a broken cluster.
final class ClusterAdmin {
    /// Values that a node does not have. RocketMQ's exporter fails unless it can parse each of them.
    private static let neutralValues: [(ByteString, ByteString)] =
        [("earliestMessageTimeStamp", "-1"), ("getMissTps", "0.0 0.0 0.0"), ("putMessageDistributeTime", "null")]
        + zeroNames.map { ($0, "0") }
    private static let zeroNames: [ByteString] = [
        "sendThreadPoolQueueSize", "sendThreadPoolQueueCapacity", "sendThreadPoolQueueHeadWaitTimeMills",
        "pullThreadPoolQueueSize", "pullThreadPoolQueueCapacity", "pullThreadPoolQueueHeadWaitTimeMills",
        "queryThreadPoolQueueSize", "queryThreadPoolQueueCapacity", "queryThreadPoolQueueHeadWaitTimeMills",
        "pageCacheLockTimeMills", "dispatchBehindBytes", "dispatchMaxBuffer", "remainHowManyDataToFlush",
        "remainTransientStoreBufferNumbs", "putMessageEntireTimeMax", "getMessageEntireTimeMax",
        "startAcceptSendRequestTimeStamp",
    ]

    private unowned let gateway: RocketMQGateway
    private let node: Node
    private var figures: NodeFigures

    init(_ gateway: RocketMQGateway) {
        node = gateway.hub.node
        self.gateway = gateway
        figures = NodeFigures(start: gateway.hub.now)
    }

    /// Host for the messages that a tool has searched for: the leader, if the tool can reach it. Tools compare a
    /// message's host with the master's before they tell whether a group has consumed it.
    func masterHost(for session: RocketMQSession) -> MessageHost {
        guard let leader = node.replica.leaderID, node.connectedPeers.contains(leader),
            let endpoint = node.replica.membership.advertisement(of: leader).endpoint(
                of: session.link.client.listener.name)
        else { return session.storeHost }
        return MessageHost(ipv4: endpoint.host, port: UInt32(endpoint.port)) ?? session.storeHost
    }

    /// Handles the request for the brokers of the cluster (106). The leader is the master. A follower's broker id is
    /// its node id. Nodes that are down are left out, because tools send a change to each node in the list.
    /// An unreachable shard stays in the list, so that a change of all shards fails there, and does not skip it.
    func describeCluster(_ request: Request) {
        let listener = request.session.link.client.listener
        let brokers = gateway.routes.groups.all(partitions: 1).map { group -> (ByteString, JSONValue) in
            let endpoints = group.status?.nodes(with: listener) ?? ownNodes(with: listener)
            let leader = group.status?.leader ?? node.replica.leaderID
            let master = endpoints.first { $0.node == leader }?.node ?? endpoints.last?.node
            let addresses: [(ByteString, JSONValue)] = endpoints.map {
                ($0.node == master ? "0" : "\($0.node)", JSONValue.string("\($0.endpoint)"))
            }
            let broker = JSONValue.object([
                ("brokerAddrs", .object(addresses)), ("brokerName", .name(group.name)),
                ("cluster", .name(Routes.clusterName)),
            ])
            return (group.name, broker)
        }
        let json = JSONValue.object([
            ("brokerAddrTable", .object(brokers)),
            ("clusterAddrTable", .object([(Routes.clusterName, .array(brokers.map { .name($0.0) }))])),
        ])
        request.respond(body: json.body)
    }

    private func ownNodes(with listener: ClientListener) -> [(node: NodeID, endpoint: Endpoint)] {
        let replica = node.replica
        let nodes = replica.membership.announcedVoters.filter(node.connectedPeers.contains)
        var endpoints = nodes.compactMap { node in
            replica.membership.advertisement(of: node).endpoint(of: listener.name).map { (node: node, endpoint: $0) }
        }
        if let own = gateway.routes.ownAddress(of: listener) { endpoints.append((replica.node, own.endpoint)) }
        return endpoints
    }

    /// Handles the request for the state of this node (28).
    func describeNode(_ request: Request) throws(RocketMQError) {
        try request.responder.requireDescribingCluster()
        let status = node.status
        let uptime = node.clock.now - figures.start
        let space = status.diskSpace?.space ?? DiskSpace(free: 0, total: 0)
        let usedShare = space.total > 0 ? 1 - Double(space.free) / Double(space.total) : 0
        let values: [(ByteString, ByteString)] = [
            ("brokerVersionDesc", "Holdfast"), ("brokerVersion", "\(RemotingCommand.ownVersion)"),
            ("brokerActive", "\(status.leader != nil)"), ("nodeId", "\(status.node)"),
            ("leaderId", status.leader.map { "\($0)" } ?? "none"), ("term", "\(status.term)"),
            ("commitIndex", "\(status.commitIndex)"), ("appliedIndex", "\(status.appliedIndex)"),
            ("bootTimestamp", "\(max(node.replica.clusterClock.agreedMilliseconds - uptime.wholeMilliseconds, 0))"),
            ("runtime", "\(uptime.wholeSeconds) seconds"),
            ("commitLogMinOffset", "\(status.firstIndex)"), ("commitLogMaxOffset", "\(status.lastIndex)"),
            ("commitLogDiskRatio", "\(usedShare)"), ("consumeQueueDiskRatio", "\(usedShare)"),
            ("commitLogDirCapacity", "Total : \(space.total) B, Free : \(space.free) B."),
        ]
        let table = values + figures.values(gateway.totalTraffic) + Self.neutralValues
        request.respond(body: JSONValue.object([("table", .object(table.map { ($0, .name($1)) }))]).body)
    }

    /// Handles the request for the settings of this node (26). It lists those that RocketMQ has, by RocketMQ's names.
    func describeSettings(_ request: Request) throws(RocketMQError) {
        try request.responder.requireDescribingCluster()
        let settings = gateway.settings
        let lines = [
            "brokerClusterName=\(Routes.clusterName)", "brokerName=\(gateway.routes.brokerName)",
            "brokerId=\(node.replica.isLeader ? "0" : "\(node.replica.node)")", "regionId=\(MessageEncoder.region)",
            "flushDiskType=SYNC_FLUSH", "brokerRole=\(node.replica.isLeader ? "SYNC_MASTER" : "SLAVE")",
            "autoCreateTopicEnable=\(settings.autoCreateTopics)", "autoCreateSubscriptionGroup=true",
            "enablePropertyFilter=true", "traceOn=true", "maxMessageSize=\(SendDecoder.maximumBodyBytes)",
            "messageDelayLevel=\(settings.delayLevels.map { "\($0.wholeSeconds)s" }.joined(separator: " "))",
            "transactionCheckInterval=\(settings.halfMessages.checkInterval.wholeMilliseconds)",
        ]
        request.respond(body: ByteSlice(utf8: lines.joined(separator: "\n") + "\n"))
    }

    func tick(now: Instant) {
        guard figures.isDue(at: now) else { return }
        let sample = NodeFigures.Sample(time: now, traffic: gateway.totalTraffic, deliveries: gateway.meter.deliveries)
        figures.record(sample, wallTime: .milliseconds(node.replica.clusterClock.agreedMilliseconds))
    }
}
