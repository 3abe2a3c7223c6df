import HoldfastAMQPGateway
import HoldfastAdminAPI
import HoldfastAdminCore
import HoldfastBroker
import HoldfastBytes
import HoldfastConfiguration
import HoldfastDefinitions
import HoldfastGatewayCore
import HoldfastListeners
import HoldfastMonitoring
import HoldfastNode
import HoldfastPorts
import HoldfastQueues
import HoldfastReports
import HoldfastSystemIO

/// The cluster, its nodes and their health.
extension ManagementAPI {
    /// Fields about Erlang and plugins, with neutral values. Monitors divide by `proc_total`, so it is not 0.
    private static let erlangFields: Document = [
        "proc_used": 1, "proc_total": 1 << 20, "run_queue": 0, "rates_mode": "basic", "net_ticktime": 0,
        "enabled_plugins": ["rabbitmq_management"], "applications": [String](), "contexts": [String](),
        "cluster_links": [String](), "log_files": [String](), "config_files": [String](), "erlang_version": "",
        "erlang_full_version": "", "mem_calculation_strategy": "rss",
    ]

    private static let exchangeTypes = ExchangeType.allCases.map {
        ["name": $0.name, "description": "", "enabled": true] as Document
    }

    static func name(of node: NodeID) -> String { "holdfast@node-\(node)" }

    /// The nodes that a name in a path stands for. The Nagios checks always put "rabbit@" before the name of the host.
    func nodes(named name: ByteString) -> [NodeID] {
        nodes.filter { [ByteString(Self.name(of: $0)), "rabbit@node-\($0)"].contains(name) }
    }

    func identify(_ call: ManagementCall) {
        let user: Document = ["name": call.user.plain, "tags": call.tags.map(\.plain), "is_internal_user": true]
        call.send(call.segments[0] == "whoami" ? user : ["name": "\(node.identity.cluster)"] as Document)
    }

    func overview(_ call: ManagementCall) {
        let version = amqp?.settings.productVersion
        let product: Document = [
            "rabbitmq_version": version, "management_version": version, "product_name": "Holdfast",
            "product_version": version, "holdfast_version": Version.text, "erlang_version": "",
            "cluster_name": "\(node.identity.cluster)", "node": Self.name(of: localID), "rates_mode": "basic",
            "disable_stats": false, "enable_queue_totals": false, "exchange_types": Self.exchangeTypes,
            "erlang_full_version": "", "cluster_tags": Document([]), "node_tags": Document([]),
            "default_queue_type": "classic", "is_op_policy_updating_enabled": false,
        ]
        // The totals cover all virtual hosts.
        guard call.has(.monitoring) else { return call.send(product) }
        ask(nodes, for: "node", ["totals": true]) { [self] reports in
            guard let totals = replica.leaderID.flatMap({ reports[$0]?.totals }) else {
                return call.fail(.notReady)
            }
            let sum = { (field: Report<ManagementPeerFields>.Member<Int64?>) in
                reports.values.reduce(Int64(0)) { $0 + ($1[field] ?? 0) }
            }
            let objects: Document = [
                "connections": sum(\.connections), "channels": sum(\.channels), "queues": totals.queues,
                "consumers": totals.consumers,
            ]
            let unroutable = rates.details(
                [
                    ("return_unroutable", Int(sum(\.returned))),
                    ("drop_unroutable", Int(sum(\.unroutable) - sum(\.returned))),
                ],
                row: "unroutable", isTotal: true, now: hub.now)
            // Tools that keep one port for each protocol take the last one.
            let order = nodes.filter { $0 != localID } + [localID]
            let figures: Document = [
                "queue_totals": totals.counts, "message_stats": Document(totals.stats) + unroutable,
                "statistics_db_event_queue": 0, "contexts": [String](),
                "listeners": order.flatMap { reports[$0]?.listeners ?? [] },
            ]
            var exchanges = 0
            scans.run(virtualHosts(call), { exchanges += self.broker.routing.exchangeCount(in: $0) }) {
                call.send(product + figures + ["object_totals": objects + ["exchanges": exchanges]])
            }
        }
    }

    func listNodes(_ call: ManagementCall) {
        let wanted = call.names.first.map(nodes(named:)) ?? nodes
        ask(wanted, for: "node", ["descriptors": true]) { [self] reports in
            let items = wanted.listItems { node in
                let isLeaving = self.replica.membership.isLeaving(node)
                let known: Document = ["name": Self.name(of: node), "type": "disc", "running": reports[node] != nil]
                return Item(name: ByteString(Self.name(of: node))) {
                    known + ["being_drained": isLeaving] + Document(reports[node]?.row)
                }
            }
            call.attempt { () throws(AdminError) in try list(call, isSingle: !call.names.isEmpty, items) }
        }
    }

    func reportNode(_ call: ManagementCall) {
        guard call.fields["descriptors"] != nil else { return sendNodeReport(call, descriptors: nil) }
        // The count takes a step for each socket.
        replica.compute({ ProcessMetrics.openDescriptors }) { [self] in sendNodeReport(call, descriptors: $0) }
    }

    private func sendNodeReport(_ call: ManagementCall, descriptors: Int?) {
        let status = node.status
        let disk = status.diskSpace
        let row: Document = [
            "uptime": (context.loop.now - context.started.monotonic).wholeMilliseconds, "partitions": [String](),
            "mem_used": ProcessMetrics.residentBytes, "mem_alarm": false, "fd_total": ProcessMetrics.descriptorLimit,
            "disk_free": disk?.space.free, "disk_free_limit": context.hub.replica.diskSpace.watermark,
            "disk_free_alarm": disk?.isLow ?? false, "mem_limit": ProcessMetrics.usableMemory,
            "fd_used": descriptors, "os_pid": "\(HostFacts.processID)",
            "processors": HostFacts.processors, "sockets_used": context.listeners.connectionCount,
            "sockets_total": context.listeners.maximumConnections, "db_dir": context.configuration.data,
            "rabbitmq_version": amqp?.settings.productVersion, "exchange_types": Self.exchangeTypes,
        ]
        let raft: Document = [
            "Node Name": Self.name(of: localID), "Raft State": "\(status.role)", "Term": status.term,
            "Membership": isVoter(localID) ? "voter" : "non_voter", "Last Log Index": status.lastIndex,
            "Last Written": status.flushedIndex, "Last Applied": status.appliedIndex,
            "Commit Index": status.commitIndex, "Snapshot Index": status.snapshotIndex,
        ]
        let ports = listeners.map { name, address -> Document in
            [
                "node": Self.name(of: localID), "protocol": name, "ip_address": address.host, "port": address.port,
                "socket_opts": [String](), "tls": ["amqp/ssl", "https"].contains(name),
            ]
        }
        let report: Report<ManagementPeerFields> = [
            \.row: row + Self.erlangFields, \.raft: raft, \.unroutable: amqp?.metrics.unroutable,
            \.returned: amqp?.metrics.returned, \.listeners: ports, \.connections: amqp?.metrics.connections,
            \.channels: amqp?.metrics.channels, \.residentBytes: ProcessMetrics.residentBytes,
        ]
        guard call.fields["totals"] != nil else { return call.send(report) }
        totals.read { [self] totals in
            let sums: Report<ManagementTotalFields>? = totals.map {
                [
                    \.queues: $0.queues - $0.unclaimed.queues, \.consumers: $0.consumers,
                    \.counts: messageCounts(
                        ready: $0.ready - $0.unclaimed.ready, unacked: $0.unacked - $0.unackedInStreams, row: ""),
                    \.stats: messageStats($0, row: ""),
                ]
            }
            call.send(report + [\.totals: sums])
        }
    }

    func showMemory(_ call: ManagementCall) {
        ask(nodes(named: call.names[0]), for: "node") { reports in
            guard let bytes = reports.first?.value.residentBytes else { return call.fail(.objectNotFound) }
            let memory: Document =
                call.segments.last == "relative"
                ? ["total": 100] : ["strategy": "rss", "total": ["rss": bytes] as Document]
            let tables: Document = ["ets_tables_memory": ["total": 0] as Document]
            call.send(call.segments.dropFirst(3).first == "ets" ? tables : ["memory": memory])
        }
    }

    /// Responds with the state of Raft on each node that answers. It is the same for all queues.
    func showReplicas(_ call: ManagementCall) throws(AdminError) {
        try find(call.name, isExchange: false, call)
        ask(nodes, for: "node") { [nodes] reports in call.send(nodes.compactMap { reports[$0]?.raft }) }
    }

    func checkHealth(_ call: ManagementCall) throws(AdminError) {
        // RabbitMQ's alarms are about resources only. Tools restart a node that fails these checks.
        let isResourceAlarm = { (alarm: Alarm) in alarm.code == .diskLow || alarm.code == .intakeStopped }
        func answer(isHealthy: Bool, reason: String) {
            let document: Document = isHealthy ? ["status": "ok"] : ["status": "failed", "reason": reason]
            call.send(document, status: isHealthy ? 200 : 503)
        }
        if call.names == ["alarms"] {
            return gatherReports {
                answer(isHealthy: !$0.alarms.contains(where: isResourceAlarm), reason: "disk space is low")
            }
        }
        let (isHealthy, reason): (Bool, String) =
            switch (call.names[0], call.names.dropFirst().first) {
            case ("local-alarms", nil): (!nodeAlarms.contains(where: isResourceAlarm), "disk space is low")
            case ("virtual-hosts", nil), ("is-in-service", nil), ("ready-to-serve-clients", nil):
                (context.isReady, "this node is not ready")
            case ("node-is-quorum-critical", nil):
                (!replica.membership.isNeededForMajority, "the cluster has no majority without this node")
            case ("metadata-store", "initialized"), ("reached-target-cluster-size", nil):
                (context.isReady, "this node is not ready")
            default: throw .objectNotFound
            }
        answer(isHealthy: isHealthy, reason: reason)
    }
}
