import HoldfastAccess
import HoldfastConfiguration
import HoldfastLogStore
import HoldfastNode
import HoldfastPorts
import HoldfastRaft
import HoldfastSystemIO

/// Members of the cluster and their addresses. Keeps the links to the other nodes in line with the membership.
package final class PeerDirectory {
    package let links: PeerLinks
    private let replica: Replica
    private let configuration: Configuration
    private let logger: LineLogger
    private var loggedMembership: Membership?

    package init(_ links: PeerLinks, _ replica: Replica, _ configuration: Configuration, _ logger: LineLogger) {
        self.links = links
        self.replica = replica
        self.configuration = configuration
        self.logger = logger
    }

    /// Voters and learners, sorted. A node that has not joined yet uses the configured peers.
    package var members: [NodeID] {
        let membership = replica.membership.configuration.membership
        let members = (membership.voters + membership.learners).map { NodeID($0) }
        return members.isEmpty ? configuration.peers.keys.sorted() : members.sorted()
    }

    /// Address that this node dials. The log of a copied directory has the addresses of the original cluster, so the
    /// setting `peers` comes first.
    package func endpoint(of id: NodeID) -> Endpoint? {
        if let named = configuration.peers[id] { return named.endpoint }
        return replica.log.isKnownCopy ? nil : replica.membership.configuration.record(of: id.rawValue).peer
    }

    /// The other members, and whether each is reachable.
    package var contacts: [(node: NodeID, isReachable: Bool)] {
        members.filter { $0 != configuration.node }.map { ($0, links.canReach($0)) }
    }

    /// Reads `unsafe-cut-file`, if that is set. Blocking. After an error, the cuts stay as they are.
    package func reloadCuts() {
        guard let path = configuration.cutFile else { return }
        do {
            links.setCuts(try CutFile.read(path, for: configuration.node))
        } catch {
            logger.warning("unsafe-cut-file cannot be used", ["reason": error.description])
        }
    }

    package func start() {
        reloadCuts()
        updateLinks()
        links.probePeers()
        logUnreachableMembers()
    }

    package func onMembershipChanged() {
        updateLinks()
        logSharedAddresses()
        let membership = replica.membership.configuration.membership
        guard membership != loggedMembership else { return }
        loggedMembership = membership
        let list = { (members: [MemberID]) in
            members.isEmpty ? "none" : members.map(String.init).joined(separator: ",")
        }
        logger.info(
            "members",
            [
                "voters": list(membership.voters), "learners": list(membership.learners),
                "index": replica.membership.configurations.lastIndex,
            ])
        logUnreachableMembers()
    }

    private func updateLinks() {
        let awaited = replica.raft.isRejoining ? replica.raft.recoveryQuorum.map { NodeID($0) } : []
        links.setPeers(
            Set(members + awaited).sorted().compactMap { id in
                endpoint(of: id).map { PeerAddress(id: id, host: $0.host, port: $0.port) }
            })
    }

    /// Logs members without a known address. The node continues: such a member may have been removed already.
    private func logUnreachableMembers() {
        for member in members where endpoint(of: member) == nil {
            logger.error("a member's address is unknown; add it to --peers", ["member": member])
        }
    }

    /// Logs other nodes that advertise this node's address to clients. Their clients would connect to this node.
    private func logSharedAddresses() {
        let others = replica.membership.configuration.records.filter { $0.id != configuration.node.rawValue }
        for client in configuration.access.protocols {
            guard let name = type(of: client).advertisedListener else { continue }
            for (index, port) in client.listeners.enumerated() {
                let isNamed = port.setting == NamedListener.setting.name
                guard index == 0 || isNamed, let own = port.advertised else { continue }
                let setting = isNamed ? "advertise= in listeners" : "\(name)-advertise"
                for record in others where record.advertisement.endpoint(of: port.listener.name) == own.endpoint {
                    logger.error(
                        "another node advertises the same address; set \(setting) on one of them",
                        [
                            "node": record.id, "address": own,
                        ])
                }
            }
        }
    }
}
