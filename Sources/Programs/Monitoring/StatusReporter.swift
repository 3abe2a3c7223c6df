import HoldfastAdminCore
import HoldfastBroker
import HoldfastBytes
import HoldfastConfiguration
import HoldfastGatewayCore
import HoldfastListeners
import HoldfastLogStore
import HoldfastNode
import HoldfastPorts
import HoldfastQueues
import HoldfastRaft
import HoldfastReports
import HoldfastSystemIO

/// Describes this node for `/status` and `/health/ready`.
package final class StatusReporter: AdminHandler {
    /// Maximum number of topics, and of groups, that `/status` lists.
    private static let maximumRows = 1000
    /// Maximum number of queues that `/status` lists.
    private static let maximumQueues = 20

    package let context: AdminContext
    private let lags: GroupLagReader
    private let queues: QueueTotalsReader
    private lazy var requests = RequestCoalescer { [unowned self] respond in
        listGroups { [self] groups in
            queues.read { [self] totals in
                replica.compute({ [document = document(totals, groups: groups)] in document.response }, respond)
            }
        }
    }
    private lazy var clusterRequests = RequestCoalescer { [unowned self] respond in
        context.forwarder.gather("/node/status", [:], from: nodes) { [self, nodes] documents in
            let members = zip(nodes, documents).map { id, document -> Report<MemberStatusFields> in
                [\.id: id, \.connected: node.connectedPeers.contains(id), \.status: document]
            }
            send(([\.members: members] as Report<StatusFields>).document, respond)
        }
    }

    package init(_ context: AdminContext, _ lags: GroupLagReader, _ queues: QueueTotalsReader) {
        self.context = context
        self.lags = lags
        self.queues = queues
    }

    package func respond(_ respond: @escaping Responder) { requests.request(respond) }

    /// The part of `/status` that needs no permission.
    package var role: Report<StatusFields> {
        [\.node: localID, \.role: "\(node.status.role)", \.term: node.status.term]
    }

    /// Responds with the status of every member.
    package func respondForAll(_ respond: @escaping Responder) { clusterRequests.request(respond) }

    /// Tells load balancers whether clients can use this node. A node with low disk space still counts as ready: it
    /// serves consumers, and must accept requests that free space.
    package var readiness: HTTPResponse {
        if let reason = context.credentials?.outage { return .text("not ready: \(reason)\n", status: 503) }
        if let loss = replica.raft.possibleLoss { return .text("not ready; \(loss)\n", status: 503) }
        if replica.raft.isLeftOut { return .text("not ready; it was left out when a loss was accepted\n", status: 503) }
        if replica.hasDiverged { return .text("not ready; \(Outage.diverged)\n", status: 503) }
        if replica.isOldCopy, let reason = replica.raft.campaignBlocker {
            return .text("not ready; \(reason)\n", status: 503)
        }
        if let reason = context.startup?.obstacle { return .text("not ready; \(reason)\n", status: 503) }
        if context.isLeaving { return .text("not ready; it is shutting down\n", status: 503) }
        let status = node.status
        let isReady = context.isReady
        var text = isReady ? "ready" : "not ready"
        if !isReady { text += status.leader == nil ? "; it has no leader" : "; it has not caught up" }
        if !context.listeners.isListening { text += ", so its client ports are closed" }
        if let disk = status.diskSpace, disk.isLow {
            text += "; disk low: \(disk.space.free) of \(disk.space.total) bytes are free"
        }
        if status.areWritesBlocked { text += "; records are refused until disks have enough free space" }
        return .text(text + "\n", status: isReady ? 200 : 503)
    }

    /// State of this node, as both `/status` and the API show it.
    package var nodeDocument: Report<StatusFields> {
        let status = node.status
        let disk = status.diskSpace.map { disk -> Report<DiskFields> in
            [
                \.free: disk.space.free, \.total: disk.space.total, \.minimum: replica.diskSpace.watermark,
                \.low: disk.isLow, \.missing: replica.diskSpace.missingBytes,
            ]
        }
        let state: Report<StatusFields> = [
            \.role: "\(status.role)", \.term: status.term, \.leader: status.leader, \.ready: context.isReady,
            \.rejoining: status.isRejoining, \.version: Version.text, \.level: replica.level.number,
            \.maxLevel: node.settings.levels.upperBound.number, \.oldCopy: replica.isOldCopy, \.disk: disk,
            \.intakeStopped: status.areWritesBlocked, \.first: status.firstIndex, \.last: status.lastIndex,
            \.flushed: status.flushedIndex, \.commit: status.commitIndex, \.applied: status.appliedIndex,
            \.possibleLoss: replica.raft.possibleLoss.map { "\($0). \($0.advice)" },
        ]
        let addresses = hub.gateways.map {
            (ByteString($0.descriptor.name), (context.listeners.address(of: $0)?.description).jsonValue)
        }
        let links = context.peers.contacts.map { peer, isReachable -> Report<LinkFields> in
            let isCut = context.peers.links.cuts.contains(peer)
            return [\.node: peer, \.reachable: isReachable, \.cut: isCut, \.empty: isEmpty(peer)]
        }
        let process: Report<StatusFields> = [
            \.connections: hub.connectionCount, \.resident: ProcessMetrics.residentBytes ?? 0,
            \.uptimeMilliseconds: (context.loop.now - context.started.monotonic).wholeMilliseconds,
            \.listeners: context.listeners.documents, \.links: links, \.build: Version.build,
        ]
        return state + Report(Document(addresses.sorted { $0.0 < $1.0 })) + process
    }

    /// The other members as the leader sees them; empty on other nodes.
    package var followersDocument: [Report<FollowerFields>] {
        let status = node.status
        return status.followers.map { follower -> Report<FollowerFields> in
            let copy = follower.copy.map { copy -> Report<CopyFields> in
                [\.source: copy.source.rawValue, \.done: copy.done, \.total: copy.total]
            }
            return [
                \.node: follower.node, \.matched: follower.matchedIndex,
                \.lag: status.lastIndex - min(follower.matchedIndex, status.lastIndex),
                \.connected: follower.isConnected, \.answers: follower.answers, \.inSync: follower.isInSync,
                \.lagMilliseconds: follower.lagMilliseconds, \.copy: copy,
            ]
        }
    }

    private func document(_ queues: QueueTotals?, groups: [Report<GroupStatusFields>]) -> Report<StatusFields> {
        let status = node.status
        let broker = broker
        let topics = firstTopics(limit: Self.maximumRows).compactMap(broker.topic(number:)).map {
            topic -> Report<TopicStatusFields> in
            let size = broker.size(ofTopic: topic.number)
            return [
                \.name: topic.name, \.partitions: topic.partitions.count, \.records: size.records, \.bytes: size.bytes,
                \.copies: requiredCopies(of: topic), \.leaderAcks: topic.settings.allowsLeaderAcks,
                \.flush: topic.settings.usesAsyncFlush ? "async" : "sync",
            ]
        }
        let identity: Report<StatusFields> = [\.cluster: "\(node.identity.cluster)", \.node: status.node]
        let rest: Report<StatusFields> = [
            \.snapshot: status.snapshotIndex, \.lastTerm: replica.log.lastTerm, \.voters: status.voters,
            \.learners: status.learners, \.configuration: status.configurationIndex, \.member: status.isMember,
            \.reachableVoters: replica.membership.activeVoterCount, \.followers: followersDocument, \.topics: topics,
            \.topicCount: broker.topicCount - broker.queueCount, \.groups: groups, \.groupCount: groupCount,
            \.queues: queuesDocument(queues), \.pending: pendingDocument, \.spool: context.spool?.report,
            \.continuousBackup: continuousBackupDocument, \.shards: shardDocuments,
        ]
        let credentials = Report<StatusFields>(context.credentials?.document ?? [:])
        return identity + nodeDocument + rest + credentials
    }

    /// Totals of all queues, and the first queues by name; nil on a node that does not lead.
    private func queuesDocument(_ totals: QueueTotals?) -> Report<QueueTotalFields>? {
        guard let totals, let manager = replica.leader?.queues else { return nil }
        let first = manager.reports(host: nil, from: "", limit: Self.maximumQueues).map {
            $0.row + countsDocument(of: $0, for: AdminCaller())
        }
        let count: Report<QueueTotalFields> = [\.count: totals.queues]
        let rest: Report<QueueTotalFields> = [\.first: first, \.expiryHeld: broker.backups.expiryHold != nil]
        return count + totals.statistics() + rest
    }

    /// Calls `completion` with one row for each of the first `maximumRows` groups in name order.
    private func listGroups(_ completion: @escaping ([Report<GroupStatusFields>]) -> Void) {
        guard groupCount > 0 || hub.gateways.contains(where: { !$0.groupsWithUnloggedMembers.isEmpty }) else {
            return completion([])
        }
        lags.sortGroupNames { [self] names in
            let groups = names.prefix(Self.maximumRows).compactMap(group(named:))
            var sums = [(partitions: Int, lag: GroupLag)](repeating: (0, GroupLag()), count: groups.count)
            scanPositions(ofGroups: groups.map(\.name)) { [self] group, position in
                sums[group].partitions += 1
                if let lag = lags.lag(of: position, withAge: false) { sums[group].lag = sums[group].lag + lag }
            } then: {
                completion(
                    groups.enumerated().map { index, group in
                        let generation = group.stored.map { $0.membership?.epoch ?? $0.generation.number } ?? 0
                        let isUnknown = group.memberCount > 0 && sums[index].partitions == 0
                        let row: Report<GroupStatusFields> = [
                            \.name: group.name.abbreviated, \.generation: generation, \.members: group.memberCount,
                            \.partitions: sums[index].partitions,
                            \.lag: isUnknown ? Int64?.none : sums[index].lag.records,
                        ]
                        return row + group.failures(retrying: sums[index].lag.shared?.retrying ?? 0)
                    })
            }
        }
    }
}
