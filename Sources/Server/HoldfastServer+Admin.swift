import Broker
import Bytes
import Node
import Ports
import SystemIO

extension HoldfastServer {
    /// Answers a request of the admin port. Only backups and changes use POST.
    func answerAdmin(_ request: HTTPRequest, _ reply: HTTPReply) {
        let isAboutQueues = QueueRequest.handles(request.path)
        let changesQueues = isAboutQueues && !QueueRequest.isRead(request.path)
        if changesQueues || request.path.hasPrefix("/cluster/") || request.path.hasPrefix("/backup/") {
            guard request.method == "POST" else {
                return reply.send(.text("\(request.path) takes POST\n", status: 405))
            }
            // For a page of another site, a browser sends JSON only after a preflight request, which this port
            // rejects. So no web page can change the cluster.
            guard request.header("content-type")?.lowercased().hasPrefix("application/json") ?? false else {
                let words = "\(request.path) takes Content-Type: application/json"
                return reply.send(AdminProblem(415, "bad-request", words).response)
            }
            if request.path.hasPrefix("/backup/") { return answerBackup(request) { reply.send($0) } }
            if changesQueues { return answerQueues(request.path, request.body) { reply.send($0) } }
            return answerMembership(request.path, request.body) { reply.send($0) }
        }
        guard request.method != "POST" else { return reply.send(.text("\(request.path) takes GET\n", status: 405)) }
        if isAboutQueues { return answerQueues(request.path, request.queryAsJSON) { reply.send($0) } }
        if request.path == "/outcome" { return answerOutcome(request) { reply.send($0) } }
        if request.path == "/digest" { return answerDigest { reply.send($0) } }
        if request.path == "/status" {
            return countQueues { [unowned self] in reply.send(.json(statusDocument($0).encoded + "\n")) }
        }
        if request.path == "/metrics" {
            let type = "text/plain; version=0.0.4; charset=utf-8"
            return countQueues { [unowned self] in
                reply.send(HTTPResponse(contentType: type, body: ByteSlice(utf8: metricsText($0))))
            }
        }
        reply.send(answerAdmin(request))
    }

    /// Answers with the index of the last applied entry and two hashes: one of the log up to that entry, and one of the
    /// state after it. Nodes that have applied the same entries give the same answer.
    private func answerDigest(_ answer: @escaping (HTTPResponse) -> Void) {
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

    private func document(_ disk: SpaceReport) -> JSONValue {
        .object([
            ("free", number(disk.space.free)), ("total", number(disk.space.total)),
            ("minimum", number(configuration.minimumFreeBytes)), ("low", .bool(disk.isLow)),
        ])
    }

    private func statusDocument(_ queues: QueueTotals?) -> JSONValue {
        let status = node.status
        let followers = status.followers.map { follower in
            JSONValue.object([
                ("node", number(follower.node.rawValue)), ("matched", number(follower.matchedIndex)),
                ("lag", number(status.lastIndex - min(follower.matchedIndex, status.lastIndex))),
                ("connected", .bool(follower.isConnected)),
            ])
        }
        let topics = node.replica.broker.topicsWithoutQueues.map { topic in
            JSONValue.object([
                ("name", .string(topic.name)), ("partitions", number(topic.partitions.count)),
                ("records", number(topic.partitions.reduce(0) { $0 + $1.endOffset - $1.logStartOffset })),
                ("bytes", number(topic.partitions.reduce(0) { $0 + $1.byteCount })),
                ("copies", number(max(topic.settings.minimumInsyncReplicas, status.voters.count / 2 + 1))),
                ("leaderAcks", .bool(topic.settings.allowsLeaderAcks)),
                ("flush", .string(topic.settings.flushesLater ? "async" : "sync")),
            ])
        }
        return .object([
            ("cluster", .string("\(node.identity.cluster)")), ("node", number(status.node.rawValue)),
            ("role", .string("\(status.role)")), ("term", number(status.term)),
            ("leader", status.leader.map { number($0.rawValue) } ?? .null),
            ("ready", .bool(status.isReady)), ("rejoining", .bool(status.isRejoining)),
            ("version", .string(Version.text)), ("level", number(node.replica.level.rawValue)),
            ("maxLevel", number(node.settings.levels.upperBound.rawValue)),
            ("oldCopy", .bool(node.replica.isOldCopy)), ("disk", status.diskSpace.map(document) ?? .null),
            ("intakeStopped", .bool(status.isIntakeStopped)), ("first", number(status.firstIndex)),
            ("last", number(status.lastIndex)), ("flushed", number(status.flushedIndex)),
            ("commit", number(status.commitIndex)), ("applied", number(status.appliedIndex)),
            ("snapshot", number(status.snapshotIndex)), ("lastTerm", number(node.replica.log.lastTerm)),
            ("voters", .array(status.voters.map { number($0.rawValue) })),
            ("learners", .array(status.learners.map { number($0.rawValue) })),
            ("configuration", number(status.configurationIndex)), ("member", .bool(status.isMember)),
            ("inTouch", number(node.replica.votersInTouch)), ("followers", .array(followers)),
            ("topics", .array(topics)), ("groups", groupsDocument), ("queues", queuesDocument(queues)),
            ("amqp", clientListeners?.address(of: amqp).map { .string("\($0)") } ?? .null),
            ("kafka", .string("\(configuration.doors[0].listen)")),
            ("connections", number(gateways.connectionCount)),
            ("resident", number(ProcessMetrics.residentBytes ?? 0)),
        ])
    }

    private func number(_ value: some BinaryInteger) -> JSONValue { .integer(Int64(clamping: value)) }
}

extension HTTPRequest {
    /// The query as a JSON object of texts. In this form it is passed on to the leader.
    var queryAsJSON: ByteSlice { ByteSlice(utf8: JSONValue.object(query.map { ($0.name, .string($0.value)) }).encoded) }
}
