import HoldfastAccess
import HoldfastAdminCore
import HoldfastBroker
import HoldfastBytes
import HoldfastDefinitions
import HoldfastMonitoring

/// One operation of the admin API. `Sources/Programs/WebUI/files/openapi.json` describes all that callers can reach.
struct AdminRoute: Sendable {
    typealias Handler = (inout Parameters, _ respond: @escaping Responder) throws(AdminError) -> Void
    typealias Lookup = @Sendable (AdminResources) -> Handler

    enum Method: String {
        case get = "GET"
        /// Needs a login or the admin token, and is audited. Each operation that changes something or reveals all
        /// records must use POST.
        case post = "POST"
    }

    /// Node that runs the handler.
    enum Target {
        /// The node that received the request.
        case local
        /// The node that received the request; its handler queries all nodes. Callers share a cached response.
        case allNodes
        /// The leader, or this node if the leader does not respond. Callers share a cached response.
        case preferLeader
        /// The leader. Without a leader, the request fails.
        case leader
        /// The leader. The response then waits until this node has applied the change, so the caller can read it here.
        case leaderThenApply
        /// The node that received the request. Only other nodes may call the route; HTTP clients cannot.
        case peer
    }

    let method: Method
    let target: Target
    /// Whether the handler may run long. Such a handler is queued in the `ScanScheduler`, or refused if that is full.
    let isScan: Bool
    /// Permissions that a user needs, all of them. Only a route for peers has none.
    let permissions: [AdminPermission]
    let handler: Lookup

    private static func get(
        _ target: Target, needs permission: AdminPermission, _ others: AdminPermission..., isScan: Bool = false,
        _ handler: @escaping Lookup
    ) -> AdminRoute {
        AdminRoute(method: .get, target: target, isScan: isScan, permissions: [permission] + others, handler: handler)
    }

    private static func post(
        _ target: Target, needs permission: AdminPermission, _ others: AdminPermission..., isScan: Bool = false,
        _ handler: @escaping Lookup
    ) -> AdminRoute {
        AdminRoute(method: .post, target: target, isScan: isScan, permissions: [permission] + others, handler: handler)
    }

    private static func peer(_ method: Method, isScan: Bool = false, _ handler: @escaping Lookup) -> AdminRoute {
        AdminRoute(method: method, target: .peer, isScan: isScan, permissions: [], handler: handler)
    }

    /// All routes by their paths, without `AdminAPI.prefix`.
    static let all: [ByteString: AdminRoute] = [
        "/access": .get(.local, needs: .anybody) { $0.overview.access },
        "/login": .post(.local, needs: .authenticated) { $0.overview.logIn },
        "/logout": .post(.leaderThenApply, needs: .authenticated) { $0.overview.logOut },
        "/overview": .get(.allNodes, needs: .monitor) { $0.overview.describe },
        "/node": .peer(.get) { $0.overview.report },
        Credentials.proofPath: .peer(.get) { $0.overview.proveKey },
        AlarmWatch.handoverPath: .peer(.post) { $0.overview.context.alarms.receive },
        "/node/status": .peer(.get) { $0.overview.reportStatus },
        "/digest": .get(.local, needs: .monitor) { $0.overview.digest },
        "/limits": .get(.allNodes, needs: .describeCluster) { $0.overview.listLimits },
        "/node/limits": .peer(.get) { $0.overview.listLocalLimits },

        "/connections": .get(.allNodes, needs: .monitor, isScan: true) { $0.connections.list },
        "/clients": .peer(.get, isScan: true) { $0.connections.listLocal },
        "/channels": .get(.allNodes, needs: .monitor, isScan: true) { $0.channels.list },
        "/client/channels": .peer(.get, isScan: true) { $0.channels.listLocal },
        "/connection/close": .post(.local, needs: .administrator) { $0.channels.close },
        "/client/close": .peer(.post) { $0.channels.closeLocal },

        "/topics": .get(.preferLeader, needs: .anybody, isScan: true) { $0.topics.list },
        "/topic": .get(.preferLeader, needs: .topic(.describe), isScan: true) { $0.topics.describe },
        "/traffic": .peer(.get) { $0.topics.reportTraffic },
        "/topic/create": .post(.leaderThenApply, needs: .topic(.create)) { $0.topics.create },
        "/topic/configure": .post(.leaderThenApply, needs: .topic(.alterConfigs)) { $0.topics.configure },
        "/topic/grow": .post(.leaderThenApply, needs: .topic(.alter)) { $0.topics.grow },
        "/topic/delete": .post(.leaderThenApply, needs: .topic(.delete)) { $0.topics.delete },

        "/groups": .get(.preferLeader, needs: .anybody, isScan: true) { $0.groups.list },
        "/group": .get(.preferLeader, needs: .group(.describe), isScan: true) { $0.groups.describe },
        "/group/reset-offsets": .post(.leaderThenApply, needs: .group(.read), .topic(.read, parameter: "topic")) {
            $0.groups.resetOffsets
        },
        "/group/configure": .post(.leaderThenApply, needs: .group(.alterConfigs)) { $0.groups.configure },
        "/group/delete": .post(.leaderThenApply, needs: .group(.delete)) { $0.groups.delete },
        "/group/redrive": .post(.leaderThenApply, needs: .group(.read), .group(.delete)) { $0.groups.redrive },

        "/transactions": .get(.leader, needs: .monitor, isScan: true) { $0.transactions.list },
        "/transaction/abort": .post(.leaderThenApply, needs: .administrator) { $0.transactions.abort },

        "/half-messages": .get(.leader, needs: .monitor) { $0.halfMessages.list },
        // These write to topics that the request does not name.
        "/half-message/commit": .post(.leaderThenApply, needs: .administrator) { $0.halfMessages.commit },
        "/half-message/rollback": .post(.leaderThenApply, needs: .administrator) { $0.halfMessages.rollBack },

        "/messages": .get(.local, needs: .readMessages, isScan: true) { $0.messages.search },
        "/message/send": .post(.leaderThenApply, needs: .topic(.write, parameter: "topic")) { $0.messages.produce },
        "/trace": .get(.preferLeader, needs: .topic(.describe, parameter: "topic"), isScan: true) { $0.messages.trace },
        "/entry": .peer(.get) { $0.messages.describeEntry },
        "/outcome": .get(.leader, needs: .outcome) { $0.outcomes.find },

        "/queues": .get(.preferLeader, needs: .anybody, isScan: true) { $0.queues.search },
        "/queue": .get(.preferLeader, needs: .queues(.inspectQueue), isScan: true) { $0.queues.describe },
        "/queue/list": .get(.leader, needs: .authenticated) { $0.queues.list },
        "/queue/declare": .post(.leaderThenApply, needs: .queues(.declareQueue)) { $0.queues.declare },
        "/queue/purge": .post(.leaderThenApply, needs: .queues(.purge)) { $0.queues.purge },
        "/queue/delete": .post(.leaderThenApply, needs: .queues(.deleteQueue)) { $0.queues.delete },
        "/queue/delete-messages": .post(.leaderThenApply, needs: .queues(.purge)) { $0.queues.deleteMessages },
        "/queue/move": .post(.leaderThenApply, needs: .queues(.take), .moveTarget) { $0.queues.move },
        // The permission to write is checked for each message, because the request does not name its target.
        "/queue/redrive": .post(.leaderThenApply, needs: .queues(.take)) { $0.queues.redrive },
        "/queue/resume-expiry": .post(.leaderThenApply, needs: .administrator) { $0.queues.resumeExpiry },

        "/exchanges": .get(.leader, needs: .virtualHost) { $0.exchanges.list },
        "/exchange": .get(.leader, needs: .queues(.inspectExchange)) { $0.exchanges.describe },
        "/exchange/declare": .post(.leaderThenApply, needs: .queues(.declareExchange)) { $0.exchanges.declare },
        "/exchange/delete": .post(.leaderThenApply, needs: .queues(.deleteExchange)) { $0.exchanges.delete },
        "/exchange/bind": .post(.leaderThenApply, needs: .queues(.bind)) { $0.exchanges.bind },
        "/exchange/unbind": .post(.leaderThenApply, needs: .queues(.unbind)) { $0.exchanges.unbind },

        "/exchange/route": .get(.leader, needs: .queues(.inspectExchange), isScan: true) { $0.diagnostics.route },
        "/history": .get(.allNodes, needs: .monitor) { $0.diagnostics.history },
        "/samples": .peer(.get) { $0.diagnostics.reportSamples },
        DiagnosticsResource.copyPath: .peer(.post) { $0.diagnostics.receiveSamples },
        "/events": .get(.allNodes, needs: .monitor) { $0.diagnostics.listEvents },
        "/node/events": .peer(.get) { $0.diagnostics.reportEvents },
        "/doctor": .get(.leader, needs: .monitor, isScan: true) { $0.doctor.examine },
        Doctor.nodePath: .peer(.get, isScan: true) { $0.doctor.report },
        "/history/named": .get(.allNodes, needs: .history) { $0.diagnostics.named.gather },
        "/samples/named": .peer(.get) { $0.diagnostics.named.report },
        "/queue/history": .get(.preferLeader, needs: .queues(.inspectQueue)) { $0.diagnostics.queueHistory },
        "/muted": .get(.leader, needs: .monitor) { $0.diagnostics.listMuted },
        "/mute": .post(.leaderThenApply, needs: .administrator) { $0.diagnostics.mute },
        "/unmute": .post(.leaderThenApply, needs: .administrator) { $0.diagnostics.mute },

        "/vhosts": .get(.leader, needs: .authenticated) { $0.virtualHosts.list },
        "/vhost/set": .post(.leaderThenApply, needs: .administrator) { $0.virtualHosts.set },
        "/vhost/delete": .post(.leaderThenApply, needs: .administrator) { $0.virtualHosts.delete },
        "/policies": .get(.leader, needs: .virtualHost) { $0.virtualHosts.listPolicies },
        "/policy/set": .post(.leaderThenApply, needs: .policy, isScan: true) { $0.virtualHosts.setPolicy },
        "/policy/delete": .post(.leaderThenApply, needs: .policy, isScan: true) { $0.virtualHosts.deletePolicy },

        DefinitionResource.importPath: .post(.leaderThenApply, needs: .administrator) { $0.definitions.load },
        "/definitions/export": .post(.leaderThenApply, needs: .administrator) { $0.definitions.export },
        "/definitions/progress": .get(.leader, needs: .monitor) { $0.definitions.progress },

        "/users": .get(.leader, needs: .describeCluster) { $0.users.list },
        "/user/set-tags": .post(.leaderThenApply, needs: .administrator) { $0.users.setTags },
        "/permission/set": .post(.leaderThenApply, needs: .administrator) { $0.users.setPermission },
        "/permission/delete": .post(.leaderThenApply, needs: .administrator) { $0.users.deletePermission },
        "/user/keys": .get(.leader, needs: .describeCluster) { $0.accessKeys.list },
        "/user/set-key": .post(.leaderThenApply, needs: .administrator) { $0.accessKeys.set },
        "/user/delete-key": .post(.leaderThenApply, needs: .administrator) { $0.accessKeys.delete },

        "/cluster/add": .post(.leader, needs: .administrator) { $0.cluster.change },
        "/cluster/promote": .post(.leader, needs: .administrator) { $0.cluster.change },
        "/cluster/remove": .post(.leader, needs: .administrator) { $0.cluster.change },
        "/cluster/transfer": .post(.leader, needs: .administrator) { $0.cluster.change },
        "/cluster/accept-loss": .post(.local, needs: .administrator) { $0.cluster.acceptLoss },
        "/cluster/upgrade": .post(.leader, needs: .administrator) { $0.cluster.change },

        "/backup/index": .post(.leader, needs: .administrator) { $0.backups.committedIndex },
        "/backup/begin": .post(.local, needs: .administrator) { $0.backups.begin },
        "/backup/state": .post(.local, needs: .administrator) { $0.backups.readState },
        "/backup/entries": .post(.local, needs: .administrator) { $0.backups.readEntries },
        "/backup/end": .post(.local, needs: .administrator) { $0.backups.end },
        "/backup/done": .post(.leaderThenApply, needs: .administrator) { $0.backups.recordCompletion },

        "/restore/begin": .post(.leaderThenApply, needs: .administrator) { $0.restores.begin },
        "/restore/records": .post(.leader, needs: .administrator) { $0.restores.append },
        "/restore/attach": .post(.leaderThenApply, needs: .administrator) { $0.restores.attach },
        "/restore/end": .post(.leaderThenApply, needs: .administrator) { $0.restores.end },
    ]

    /// The routes that HTTP callers can reach.
    static let published = all.filter { $0.value.target != .peer }

    /// Whole paths of the routes with the permission `anybody`.
    static let publicPaths = Set<ByteString>(
        published.compactMap { path, route in
            if case .anybody? = route.permissions.first { "\(AdminAPI.prefix)\(path)" } else { nil }
        })
}

/// Handlers of the admin API, one for each kind of resource.
package struct AdminResources {
    package let overview: OverviewResource
    package let connections: ConnectionResource
    package let channels: ChannelResource
    package let topics: TopicResource
    let groups: GroupResource
    let halfMessages: HalfMessageResource
    let transactions: TransactionResource
    package let messages: MessageResource
    let outcomes: OutcomeResource
    package let queues: QueueResource
    let doctor: Doctor
    let diagnostics: DiagnosticsResource
    package let exchanges: ExchangeResource
    package let virtualHosts: VirtualHostResource
    let accessKeys: AccessKeyResource
    package let users: UserResource
    let definitions: DefinitionResource
    package let cluster: ClusterResource
    package let backups: BackupResource
    let restores: RestoreResource

    package init(_ context: AdminContext, _ status: StatusReporter, _ lags: GroupLagReader) {
        overview = OverviewResource(context, status)
        connections = ConnectionResource(context)
        channels = ChannelResource(context)
        topics = TopicResource(context)
        groups = GroupResource(context, lags)
        halfMessages = HalfMessageResource(context)
        transactions = TransactionResource(context)
        messages = MessageResource(context)
        outcomes = OutcomeResource(context)
        queues = QueueResource(context)
        doctor = Doctor(context)
        diagnostics = DiagnosticsResource(context, lags)
        exchanges = ExchangeResource(context)
        virtualHosts = VirtualHostResource(context)
        accessKeys = AccessKeyResource(context)
        users = UserResource(context)
        definitions = DefinitionResource(context)
        cluster = ClusterResource(context)
        backups = BackupResource(context)
        restores = RestoreResource(context)
    }
}
