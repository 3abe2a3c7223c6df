import HoldfastBroker
import HoldfastBytes
import HoldfastLogStore
import HoldfastNode
import HoldfastPorts
import HoldfastQueues
import HoldfastRaft
import HoldfastSystemIO

extension AdminAPI {
    /// The quantiles of the commit time cover one to two such periods, as long as somebody keeps asking.
    private static let commitPeriod = Duration.seconds(3)

    func overview(_ given: Parameters, _ answer: @escaping Answer) throws(AdminProblem) {
        try given.finish()
        let nodes = nodes
        ask(nodes, "/node", [:]) { [self] documents in
            let leader = documents.compactMap { $0 }.filter { $0["source"]?["fromLeader"]?.flag == true }
                .max { $0["source"]?["term"]?.int ?? 0 < $1["source"]?["term"]?.int ?? 0 }
            // A leader of an older build does not answer, but this node knows of it.
            // Reports may be a second old, so this node's own role counts more than its report.
            let known = replica.leaderID.flatMap { server.node.connectedPeers.contains($0) ? $0.jsonValue : nil }
            let reported = leader?["source"]?["node"].flatMap { $0 == own.jsonValue ? nil : $0 }
            let leaderID = replica.isLeader ? own.jsonValue : reported ?? known
            let members = zip(nodes, documents).map { node, document in
                let follower = leader?["followers"]?.elements.first { $0["node"] == node.jsonValue }
                return ClusterHealth.Member(
                    id: node, isConnected: server.node.connectedPeers.contains(node),
                    isForeign: replica.isForeign(node), report: document,
                    lag: leaderID == node.jsonValue ? 0 : follower?["lag"]?.int)
            }
            let best = leader ?? report.jsonValue
            let health = ClusterHealth(members, leader: leaderID?.int, best: best, spool: server.spool?.document)
            let connections = documents.reduce(0) { $0 + ($1?["status"]?["connections"]?.int ?? 0) }
            let rest: Document = [
                "cluster": "\(server.node.identity.cluster)", "servedBy": own, "leader": leaderID,
                "leaderSince": leaderID == nil ? JSONValue.null : best["since"], "nodes": members.map(row),
                "counts": Document(best["counts"]) + ["connections": connections], "traffic": best["traffic"],
                "commits": best["commits"],
            ]
            answer((Document(best["source"]) + health.document + rest).response)
        }
    }

    private func row(_ member: ClusterHealth.Member) -> Document {
        let known: Document = [
            "id": member.id, "reachable": member.isReachable, "voter": isVoter(member.id),
            "peer": server.peerEndpoint(of: member.id)?.description, "lag": member.lag,
            "admin": member.report?["admin"],
        ]
        return known + Document(member.report?["status"])
    }

    /// This node's part of the overview.
    var report: Document {
        let (broker, inTouch) = (broker, replica.membership.votersInTouch)
        let lacksVoters = replica.isLeader && inTouch < replica.raft.membership.voters.count
        let counts: Document = [
            "topics": broker.topicCount - broker.queueCount, "partitions": broker.partitionCount - broker.queueCount,
            "queues": broker.queueCount + (replica.leader?.queues?.exclusiveCount ?? 0), "groups": broker.groupCount,
        ]
        return [
            "source": source, "status": server.nodeDocument, "since": roleSince, "followers": server.followersDocument,
            "counts": counts, "traffic": server.traffic, "commits": commits(),
            "queueAlarms": replica.leader?.queues?.alarmsDocument,
            "damaged": !replica.log.damagedRanges.isEmpty, "admin": "\(server.configuration.adminListen)",
            "expiryHeld": broker.hold != nil,
            "blockedTopics": lacksVoters
                ? broker.topicCount { replica.membership.copiesBeyondMajority($0) > inTouch } : 0,
        ]
    }

    private func commits() -> Document {
        let (all, now) = (server.commitTimes.snapshot(), server.loop.now)
        if now - commitMarks.at >= Self.commitPeriod { commitMarks = (commitMarks.newer, all, now) }
        let recent = all.since(commitMarks.older)
        let quantile = { (perMille: UInt64) in
            recent.count == 0 ? nil : Duration.nanoseconds(recent.quantile(perMille: perMille)).wholeMicroseconds
        }
        return [
            "count": all.count, "sumMicroseconds": all.sum.converted(from: .nanoseconds, to: .microseconds),
            "medianMicroseconds": quantile(500), "p99Microseconds": quantile(990),
        ]
    }
}
