import HoldfastBytes
import HoldfastGatewayCore
import HoldfastKafkaGateway
import HoldfastLogStore
import HoldfastNode
import HoldfastRaft
import HoldfastTestGateways
import HoldfastTestSupport

/// Nodes with Kafka gateways, over simulated disks, links and clocks. They run only while a test calls a method.
final class TestCluster {
    let cluster: SimulatedCluster
    let gateways: [KafkaGateway]

    init(
        nodes: Int = 1, seed: UInt64 = 7, racks: [String] = [], hasBucket: Bool = false,
        node: (inout NodeSettings) -> Void = { _ in },
        kafka: (inout KafkaSettings) -> Void = { _ in }, clients: (inout GatewaySettings) -> Void = { _ in }
    ) throws {
        var settings = NodeSettings()
        settings.log.segmentBytes = 16 << 10
        node(&settings)
        cluster = try SimulatedCluster(count: nodes, seed: seed, settings: settings, hasBucket: hasBucket)
        for (member, rack) in zip(cluster.members, racks) {
            cluster.crash(member, losesPower: false)
            try cluster.start(member, advertisement: .simulated(member.id, rack: ByteString(rack)))
        }
        var kafkaSettings = KafkaSettings()
        kafka(&kafkaSettings)
        var gatewaySettings = GatewaySettings()
        // A `TestClient` never connects again, and some tests let days pass.
        (gatewaySettings.firstRequestMilliseconds, gatewaySettings.idleMilliseconds) = (.max, .max)
        clients(&gatewaySettings)
        gateways = cluster.members.map { $0.serve(gatewaySettings) { KafkaGateway($0, settings: kafkaSettings) } }
    }

    /// Starts a cluster and waits for a leader that takes requests.
    static func ready(
        nodes: Int = 1, seed: UInt64 = 7, node: (inout NodeSettings) -> Void = { _ in },
        kafka: (inout KafkaSettings) -> Void = { _ in }, clients: (inout GatewaySettings) -> Void = { _ in }
    ) throws -> TestCluster {
        let cluster = try TestCluster(nodes: nodes, seed: seed, node: node, kafka: kafka, clients: clients)
        _ = try cluster.elect()
        return cluster
    }

    /// Settings with which segments are soon sealed, and then read from disk.
    static func sealsEarly(_ settings: inout NodeSettings) {
        settings.cacheBytes = 2048
        settings.offsetIndexCacheBytes = 1024
        settings.snapshotIntervalEntries = 40
    }

    /// Lets time pass until a leader takes requests. Returns the leader's position in `gateways`.
    @discardableResult func elect() throws -> Int {
        for _ in 0..<500 {
            if let leader = leader { return leader }
            run(milliseconds: 10)
        }
        throw TestError("no leader was elected within 5 s of simulated time")
    }

    /// Moves leadership to another node. Returns the position of that node.
    @discardableResult func handOver() throws -> Int {
        run(milliseconds: 200)
        let leader = try elect()
        let heir = (leader + 1) % gateways.count
        guard case .started = gateways[leader].node.replica.transferLeadership(to: cluster.members[heir].id) else {
            throw TestError("position \(leader) refuses to transfer leadership")
        }
        settle()
        guard self.leader == heir else { throw TestError("position \(heir) does not lead after the transfer") }
        return heir
    }

    /// Position of the node that takes requests; nil if there is none, or more than one.
    var leader: Int? { cluster.leader?.number }

    func connect(
        to position: Int? = nil, by door: KafkaListener = .plain, user: ByteString? = nil
    ) throws -> TestClient {
        guard let position = position ?? leader else { throw TestError("no leader to connect to") }
        return TestClient(self, gateways[position], disk: cluster.members[position].disk, by: door, user: user)
    }

    /// Runs until all disk work is done, all frames are delivered and all responses are sent. Time stands still.
    func settle() { cluster.settle() }

    /// Ends a turn of the event loop on every node. Time, disks and links stand still.
    func turn() { for member in cluster.members { member.endTurn() } }

    func run(milliseconds: Int) { cluster.run(milliseconds: milliseconds) }

    /// Lets time pass while disks and links stand still.
    func stall(milliseconds: UInt64) {
        cluster.clock.advance(milliseconds: milliseconds)
        for member in cluster.members { member.gateways?.tick() }
        turn()
    }

    /// Cuts the node at `position` off from all others, or connects it again.
    func isolate(_ position: Int, _ isIsolated: Bool = true) {
        let own = cluster.members[position].id
        for other in cluster.members where other.id != own { cluster.network.setLink(own, other.id, up: !isIsolated) }
    }
}

/// Ignores the result of a proposal.
final class IgnoringWaiter: CommitWaiter {
    func onCommitOutcome(ticket: UInt64, _ outcome: CommitOutcome) {}
}
