import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastLogStore
import HoldfastNode
import HoldfastPorts
import HoldfastQueues
import HoldfastRaft
import HoldfastSystemIO

extension HoldfastServer {
    /// Answers a request of the admin port. Only backups and changes use POST.
    func answerAdmin(_ request: HTTPRequest, _ reply: HTTPReply) {
        if request.path.hasPrefix(AdminAPI.prefix + "/"), !PageFiles.has(request.path) {
            return api.answer(request, reply)
        }
        let isAboutQueues = QueueRequest.handles(request.path)
        let changesQueues = isAboutQueues && !QueueRequest.isRead(request.path)
        if changesQueues || request.path.hasPrefix("/cluster/") || request.path.hasPrefix("/backup/") {
            guard request.method == "POST" else {
                return reply.send(.text("\(request.path) takes POST\n", status: 405))
            }
            if let problem = request.contentTypeProblem { return reply.send(problem.response) }
            if request.path.hasPrefix("/backup/") { return answerBackup(request) { reply.send($0) } }
            if changesQueues { return answerQueues(request.path, request.body) { reply.send($0) } }
            return answerMembership(request.path, request.body) { reply.send($0) }
        }
        guard request.method != "POST" else { return reply.send(.text("\(request.path) takes GET\n", status: 405)) }
        if isAboutQueues { return answerQueues(request.path, request.queryAsJSON) { reply.send($0) } }
        if request.path == "/outcome" { return answerOutcome(request.queryAsJSON) { reply.send($0) } }
        if let work = sharedWork[request.path] { return work.request(reply.send) }
        reply.send(answerAdmin(request))
    }

    /// Most topics, and most groups, that `/status` shows.
    static let rowsInStatus = 1000

    func answerStatus(_ answer: @escaping (HTTPResponse) -> Void) {
        listGroups(limit: Self.rowsInStatus) { [unowned self] groups in
            countQueues { [unowned self] in
                let document = statusDocument($0, groups: groups)
                node.replica.compute({ .json(document.encoded + "\n") }, answer)
            }
        }
    }

    /// Answers with the index of the last applied entry and two hashes: one of the log up to that entry, and one of the
    /// state after it. Nodes that have applied the same entries give the same answer.
    func answerDigest(_ answer: @escaping (HTTPResponse) -> Void) {
        let replica = node.replica
        let applied = replica.appliedIndex
        let chain = replica.log.chain(at: applied).map { JSONValue.string(String($0, radix: 16)) } ?? .null
        replica.compute({ [state = replica.broker] in state.digest() }) { digest in
            let members = [
                ("applied", JSONValue.integer(Int64(clamping: applied))), ("chain", chain),
                ("state", .string(String(digest, radix: 16))),
            ]
            answer(.json(JSONValue.object(members).encoded + "\n"))
        }
    }

    private func answerAdmin(_ request: HTTPRequest) -> HTTPResponse {
        switch request.path {
        case "/health/live": .text("alive\n")
        case "/health/ready": readiness
        default: PageFiles.response(to: request) ?? .notFound
        }
    }

    /// Tells load balancers whether clients can use this node. With low disk space, it still counts as ready: consumers
    /// read from it, and it must accept requests that free space.
    private var readiness: HTTPResponse {
        let status = node.status
        let word = status.isReady ? "ready" : "not ready"
        var alarm = ""
        if let disk = status.diskSpace, disk.isLow {
            alarm += "; disk low: \(disk.space.free) of \(disk.space.total) bytes are free"
        }
        if status.isIntakeStopped { alarm += "; no records are taken until disks have room" }
        return .text(word + alarm + "\n", status: status.isReady ? 200 : 503)
    }

    /// State of this node, as both `/status` and the API show it.
    var nodeDocument: Document {
        let status = node.status
        let disk = status.diskSpace.map { disk -> Document in
            [
                "free": disk.space.free, "total": disk.space.total, "minimum": configuration.minimumFreeBytes,
                "low": disk.isLow,
            ]
        }
        return [
            "role": "\(status.role)", "term": status.term, "leader": status.leader, "ready": status.isReady,
            "rejoining": status.isRejoining, "version": Version.text, "level": node.replica.level.rawValue,
            "maxLevel": node.settings.levels.upperBound.rawValue, "oldCopy": node.replica.isOldCopy, "disk": disk,
            "intakeStopped": status.isIntakeStopped, "first": status.firstIndex, "last": status.lastIndex,
            "flushed": status.flushedIndex, "commit": status.commitIndex, "applied": status.appliedIndex,
            "amqp": clientListeners?.address(of: amqp)?.description, "kafka": "\(configuration.doors[0].listen)",
            "connections": gateways.connectionCount, "resident": ProcessMetrics.residentBytes ?? 0,
            "uptimeMilliseconds": (loop.now - api.started.monotonic).wholeMilliseconds,
        ]
    }

    /// The other members as the leader sees them; empty on other nodes.
    var followersDocument: [Document] {
        let status = node.status
        return status.followers.map { follower in
            [
                "node": follower.node, "matched": follower.matchedIndex,
                "lag": status.lastIndex - min(follower.matchedIndex, status.lastIndex),
                "connected": follower.isConnected,
            ]
        }
    }

    /// Number of nodes that must have a record of the topic before acks=all is answered.
    func copies(of topic: Topic) -> Int {
        max(topic.settings.minimumInsyncReplicas, node.replica.raft.membership.voters.count / 2 + 1)
    }

    private func statusDocument(_ queues: QueueTotals?, groups: [Document]) -> JSONValue {
        let status = node.status
        let broker = node.replica.broker
        let topics = firstTopics(limit: Self.rowsInStatus).compactMap(broker.topic(number:)).map { topic -> Document in
            let size = broker.size(ofTopic: topic.number)
            return [
                "name": topic.name, "partitions": topic.partitions.count, "records": size.records, "bytes": size.bytes,
                "copies": copies(of: topic), "leaderAcks": topic.settings.allowsLeaderAcks,
                "flush": topic.settings.flushesLater ? "async" : "sync",
            ]
        }
        let identity: Document = ["cluster": "\(node.identity.cluster)", "node": status.node]
        let rest: Document = [
            "snapshot": status.snapshotIndex, "lastTerm": node.replica.log.lastTerm, "voters": status.voters,
            "learners": status.learners, "configuration": status.configurationIndex, "member": status.isMember,
            "inTouch": node.replica.membership.votersInTouch, "followers": followersDocument, "topics": topics,
            "topicCount": broker.topicCount - broker.queueCount, "groups": groups, "groupCount": broker.groupCount,
            "queues": queuesDocument(queues), "spool": spool?.document,
        ]
        return (identity + nodeDocument + rest).jsonValue
    }
}

extension HTTPRequest {
    /// Reason to refuse a POST that is not JSON. For a page of another site, a browser sends JSON only after a
    /// preflight request, which this port rejects. So no such page can change the cluster.
    var contentTypeProblem: AdminProblem? {
        if header("content-type")?.lowercased().hasPrefix("application/json") == true { return nil }
        return AdminProblem(415, "bad-request", "\(path) takes Content-Type: application/json")
    }

    /// The query as a JSON object of texts. In this form it is passed on to the leader.
    var queryAsJSON: ByteSlice { ByteSlice(utf8: JSONValue.object(query.map { ($0.name, .string($0.value)) }).encoded) }
}
