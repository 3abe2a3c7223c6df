import HoldfastAccess
import HoldfastAdminCore
import HoldfastBootstrap
import HoldfastBroker
import HoldfastBytes
import HoldfastConfiguration
import HoldfastGatewayCore
import HoldfastListeners
import HoldfastNode
import HoldfastOperations
import HoldfastPorts
import HoldfastRaft
import HoldfastSystemIO

/// Takes a running node to the point where it is ready: it is a voter, and knows the current users and their
/// permissions.
package final class Startup {
    /// Request without a body. The reply is the leader's applied index (u64), or 0 if it is not ready.
    private static let indexRequest = ProtocolID(rawValue: 5)

    private let firstUser: FirstUser?
    private unowned let context: AdminContext
    let joining: Joining
    private var isCreatingUser = false
    private var isAsking = false
    private var hasCaughtUp = false
    /// Index that the leader had applied at some time after this process started; 0 while it is unknown.
    private var goal: UInt64 = 0

    package init(_ context: AdminContext, _ disk: any Disk) throws(DiskError) {
        let node = context.hub.node
        let configuration = context.configuration
        self.context = context
        firstUser = configuration.access.firstUser
        joining = Joining(
            node, plan: try BootstrapFile.finish(disk, cluster: node.identity.cluster),
            address: configuration.formatsItself ? configuration.peers[configuration.node]?.endpoint : nil)
        joining.onChange = { [logger = context.logger] in
            logger.audit("changed the membership for a node with auto-format", ["change": "\($0)"])
        }
        joining.lossAdvice = { [unowned node] in node.replica.raft.possibleLoss?.advice }
        context.peers.links.onInquiry = joining.onInquiry
        hub.users.areStale = configuration.access.checksClients
        configuration.access.logPolicy(to: context.logger)
        node.router.serve(Self.indexRequest) { [unowned self] _, respond in
            var writer = ByteWriter(capacity: 8)
            writer.uint64(leadersIndex)
            respond(writer.finish())
        }
    }

    private var hub: GatewayHub { context.hub }

    /// Reason why the node is not ready; nil if this type knows none.
    var obstacle: String? {
        if joining.isUnderWay { return "this node is joining the cluster and is not a voter yet" }
        if hub.users.areStale { return UserOperations.staleReason }
        return hub.awaitsImport ? GatewayHub.importReason : nil
    }

    /// Error for all HTTP logins until the node has caught up. Its old state may accept a password that was replaced.
    package var loginError: AdminError? { hasCaughtUp ? nil : AdminError(503, "not-ready", UserOperations.staleReason) }

    package var addsItself: Bool { joining.addsItself }

    package var owesFirstUser: Bool { firstUser != nil && FirstUser.isDue(in: hub.broker) }

    private var leadersIndex: UInt64 { hub.replica.leader == nil || owesFirstUser ? 0 : hub.replica.appliedIndex }

    package func tick() {
        joining.tick()
        if let firstUser, owesFirstUser, hub.replica.leader != nil, !isCreatingUser { create(firstUser) }
        if hasCaughtUp { return }
        if hub.replica.isLeader { goal = leadersIndex } else if goal == 0, !isAsking { askLeader() }
        if goal != 0, hub.replica.appliedIndex >= goal {
            hasCaughtUp = true
            hub.users.areStale = false
        }
    }

    /// Asks for the goal. The follower's own commit index would not do: it covers only the entries that have arrived.
    private func askLeader() {
        guard let leader = hub.replica.leaderID else { return }
        isAsking = hub.node.router.forward(.empty, to: leader, on: Self.indexRequest, deadline: hub.now + .seconds(5)) {
            [self] reply in
            isAsking = false
            if let reply, reply.count >= 8 { goal = reply.uint64(at: 0) }
        }
    }

    private func create(_ user: FirstUser) {
        isCreatingUser = true
        let users = hub.broker.users
        hub.replica.compute({ user.missingCredentials(in: users) }) { [self] credentials in
            guard owesFirstUser, hub.broker.users.entries.map(\.credential) == users.entries.map(\.credential) else {
                isCreatingUser = false
                return
            }
            let commands = credentials.map { $0 + user.permissions(in: hub) } ?? [.access(.add([]))]
            hub.submit(commands, for: hub.authorizer.nodePermissions) { [self] outcomes in
                context.loop.schedule(after: .seconds(1)) { self.isCreatingUser = false }
                if let error = outcomes.compactMap({ OperationError($0) }).first {
                    context.logger.warning(
                        "the first user has not been created yet", ["reason": AdminError(error).message])
                } else if credentials != nil {
                    context.logger.audit("created the first user", ["user": user.name])
                } else {
                    context.logger.info("first-user-file is ignored: the cluster has users")
                }
            }
        }
    }
}
