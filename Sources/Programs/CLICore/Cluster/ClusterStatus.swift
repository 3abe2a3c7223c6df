import HoldfastBytes
import HoldfastReports

/// Response of one node to `/status`, or the reason why the node did not respond.
package enum NodeReport: Sendable {
    case responded(AdminAddress, JSONValue)
    case unreachable(AdminAddress, String)
    /// The node at the address gets no report from this member.
    case unreachableMember(Int64, via: AdminAddress)
    /// The node at the address knows that this member is running with an empty data directory.
    case emptyMember(Int64, via: AdminAddress)
    /// The node runs, but has responded with an error.
    case refused(AdminAddress, AdminErrorResponse)

    package var document: Report<StatusFields>? {
        guard case .responded(_, let document) = self else { return nil }
        return Report(json: document)
    }

    var isUnreachable: Bool { if case .unreachable = self { true } else { false } }

    var memberIDs: [Int64] { document.map { $0.voters + $0.learners } ?? [] }
    /// Whether the cluster has no other node, as with `holdfast dev`. The other default addresses then mean nothing.
    var isOnlyMember: Bool { memberIDs.count == 1 }

    /// The response of the newest leader, or else of a node that knows it, or else any; nil if no node has responded.
    static func mostCurrent(of reports: [NodeReport]) -> NodeReport? {
        func rank(_ report: NodeReport) -> (Int64, Int) {
            guard report.document?.leader != nil else { return (-1, 0) }
            return (report.document?.term ?? 0, report.document?.role == "leader" ? 1 : 0)
        }
        return reports.filter { $0.document != nil }.max { rank($0) < rank($1) }
    }
}

/// State of the cluster for `holdfast status`, combined from the reports of all nodes.
package struct ClusterStatus {
    let nodes: [NodeReport]
    /// Node that a majority names as leader in the same term, or that leads and reaches a majority; nil if none.
    let leader: Int64?
    /// Highest term in the reports.
    let term: Int64
    /// Alarms of the cluster; nil if no node has told them.
    var verdict: Verdict?

    init(nodes: [NodeReport]) {
        self.nodes = nodes
        let documents = nodes.compactMap(\.document)
        term = documents.map { $0.term }.max() ?? 0
        var votes: [(leader: Int64, term: Int64, count: Int)] = []
        for document in documents {
            guard let leader = document.leader else { continue }
            let term = document.term
            if let known = votes.firstIndex(where: { $0.leader == leader && $0.term == term }) {
                votes[known].count += 1
            } else {
                votes.append((leader, term, 1))
            }
        }
        let claimant = documents.first { [term] document in
            document.role == "leader" && document.term == term
                && 2 * (document.reachableVoters ?? 0) > document.voters.count
        }
        leader = votes.first { $0.count > nodes.count / 2 }?.leader ?? claimant?.node
    }

    /// Report of the leader or, if the leader has not responded, of the node that has applied the most entries.
    private var best: Report<StatusFields>? {
        let documents = nodes.compactMap(\.document)
        return documents.first { $0.node == leader && leader != nil }
            ?? documents.max { $0.applied < $1.applied }
    }

    private var topics: [Report<TopicStatusFields>] { best?.topics ?? [] }
    private var shards: [Report<ShardFields>] { best?.shards ?? [] }
    private var groups: [Report<GroupStatusFields>] { best?.groups ?? [] }

    // MARK: For programs

    var json: JSONValue {
        let own: Document = [
            "nodes": nodes.map(Self.json), "leader": leader, "term": term, "topics": topics, "groups": groups,
            "queues": best?.queues, "pending": best?.pending, "shards": shards,
        ]
        return (own + (verdict?.document ?? [:])).jsonValue
    }

    private static func json(_ report: NodeReport) -> JSONValue {
        switch report {
        case .responded(let address, let document):
            let status = Report<StatusFields>(json: document)
            let head: Document = ["id": status.node, "address": "\(address)", "reachable": true]
            return (head + status.omitting([\.node]).document).jsonValue
        case .refused(let address, let response):
            return .object([
                ("id", .null), ("address", .string("\(address)")), ("reachable", .bool(true)),
                ("error", .string(response.message)),
            ])
        case .unreachableMember(let id, let address):
            return .object([
                ("id", .integer(id)), ("address", .null), ("reachable", .bool(false)),
                ("error", .string("no report through the node at \(address)")),
            ])
        case .emptyMember(let id, _):
            return .object([
                ("id", .integer(id)), ("address", .null), ("reachable", .bool(false)), ("empty", .bool(true)),
                ("error", .string("the node is empty and waiting to join")),
            ])
        case .unreachable(let address, let reason):
            return .object([
                ("id", .null), ("address", .string("\(address)")), ("reachable", .bool(false)),
                ("error", .string(reason)),
            ])
        }
    }

    // MARK: For people

    var table: String {
        let titles = [
            "NODE", "ROLE", "TERM", "LEADER", "COMMIT", "APPLIED", "LAG", "READY", "PEERS", "DISK FREE", "ADMIN",
        ]
        var text = TextTable(rows: [titles] + nodes.map(row)).text + shardTable
        if !topics.isEmpty {
            let columns: [Report<TopicStatusFields>.Column] = [
                ("TOPIC", \.name), ("PARTITIONS", \.partitions), ("RECORDS", \.records), ("BYTES", \.bytes),
            ]
            text += "\n" + TextTable(topics, columns, more: ["COPIES"]) { [copies(of: $0)] }.text
            text += hint("topic", shown: topics.count, of: best?.topicCount)
        }
        if !groups.isEmpty {
            var columns: [Report<GroupStatusFields>.Column] = [
                ("MEMBERS", \.members), ("PARTITIONS", \.partitions), ("LAG", \.lag),
            ]
            if groups.contains(where: { $0.retries != nil }) {
                columns += [("RETRIES", \.retries), ("DEAD LETTERS", \.deadLetters)]
            }
            let rows = groups.map { group in [Command.shown(group: group.name)] + columns.map { group.cell($0.1) } }
            let titles = ["GROUP"] + columns.map { $0.0 }
            text += "\n" + TextTable(rows: [titles] + rows).text
            text += hint("group", shown: groups.count, of: best?.groupCount)
        }
        text += queueTable + GroupText.lines(ofPending: best?.pending) + "\n"
        return text + copiesInProgress + backupLine + summary + "\n" + (verdict.map { $0.headline + $0.lines } ?? "")
    }

    /// Table with a line for each shard; empty in a cluster with one shard.
    private var shardTable: String {
        if shards.isEmpty { return "" }
        let rows = shards.map { shard -> [String] in
            let addresses = shard.admin.joined(separator: ",")
            // The last status of an unreachable shard is old: its leader and nodes may be gone.
            let current: Report<ShardFields> = shard.state == "unreachable" && !shard.own ? [:] : shard
            let working = current.nodes.map { "\(shard.cell(\.working)) of \($0)" }
            return [
                shard.cell(\.shard) + (shard.own ? " (this)" : ""),
                shard.state, current.cell(\.leader), current.cell(\.term),
                working ?? "-", shard.cell(\.topics), addresses.isEmpty ? "-" : addresses,
            ]
        }
        return "\n" + TextTable(rows: [["SHARD", "STATE", "LEADER", "TERM", "NODES", "TOPICS", "ADMIN"]] + rows).text
    }

    /// Lines about the continuous backup; empty without a bucket. An error shows here before it raises an alarm.
    private var backupLine: String {
        guard let backup = best?.continuousBackup, let bucket = backup.bucket else { return "" }
        let failure = backup.error.map { "last bucket error: \($0.printable)\n" } ?? ""
        guard let age = backup.ageSeconds, backup.baseBackups > 0 else {
            return "backup to \(bucket.printable): nothing can be restored yet\n" + failure
        }
        let verified =
            backup.verifiedSecondsAgo.map { "verified \(Duration.seconds($0).readable) ago" } ?? "not verified yet"
        let timeline = backup.timeline ?? "-"
        return "backup to \(bucket.printable): \(Duration.seconds(age).readable) behind, "
            + "stored through entry \(backup.cell(\.mark)), \(verified), timeline \(timeline.printable)\n\(failure)"
    }

    /// One line for each node that copies the leader's data.
    private var copiesInProgress: String {
        (best?.followers ?? []).compactMap(Self.copyText).map { $0 + "\n" }.joined()
    }

    /// Progress of one of the leader's `followers`; nil unless that node copies data.
    static func copyText(_ follower: Report<FollowerFields>) -> String? {
        guard let copy = follower.copy else { return nil }
        let done = copy.done
        let total = copy.total
        let amount =
            copy.source == "snapshot"
            ? "a snapshot: \(NumberText.bytes(done)) of \(NumberText.bytes(total))"
            : "the log: \(done.grouped) of \(total.grouped) entries"
        let percent = done &* 100 / max(total, 1)
        return "node \(follower.node) is copying \(amount), \(percent) %"
    }

    /// Line that says where to find the topics or groups that the report leaves out; empty if there are none.
    private func hint(_ kind: String, shown: Int, of count: Int64?) -> String {
        guard let count, count > shown else { return "" }
        return "'holdfast \(kind) list' shows all \(count.grouped) \(kind)s\n"
    }

    /// Table of the queues in the report, and any warnings. If the report omits queues, a last row has the totals.
    private var queueTable: String {
        guard let queues = best?.queues else { return "" }
        let warnings = QueueText.warnings(queues)
        let count = queues.count
        guard count > 0 else { return warnings }
        let first = queues.first
        guard count > first.count else { return "\n" + QueueText.table(ofQueues: first) + warnings }
        var sums = Report<QueueFields>(queues.document)
        sums.name = "(all \(count.grouped))"
        return "\n" + QueueText.table(ofQueues: first + [sums]) + "'holdfast queue list' shows every queue\n"
            + warnings
    }

    private var summary: String {
        let answered = "\(nodes.count { $0.document != nil }) of " + NumberText.count(nodes.count, "node")
        guard let leader else {
            return "no leader is known to a majority: \(answered) answered"
        }
        return "leader: node \(leader), term \(term); \(answered) answered" + upgradeAdvice
    }

    /// Line that names the next step of an upgrade. Empty if no node supports a higher cluster level (format version)
    /// than the one in use.
    private var upgradeAdvice: String {
        let documents = nodes.compactMap(\.document)
        guard let level = best?.level else { return "" }
        let older = documents.filter { $0.maxLevel <= level }.map { $0.cell(\.node) }
        if older.count == documents.count { return "" }
        let step =
            older.isEmpty
            ? "'holdfast cluster upgrade' raises it" : "nodes with an older build: \(older.joined(separator: ", "))"
        return "\ncluster level \(level); \(step)"
    }

    private func row(_ report: NodeReport) -> [String] {
        switch report {
        case .refused(let address, let response):
            return ["?", "refuses", "-", "-", "-", "-", "-", "-", "-", "-", "\(address) (\(response.message))"]
        case .unreachableMember(let id, let address):
            return ["\(id)", "unreachable", "-", "-", "-", "-", "-", "no", "-", "-", "via \(address)"]
        case .emptyMember(let id, let address):
            return ["\(id)", "empty", "-", "-", "-", "-", "-", "no", "-", "-", "via \(address)"]
        case .unreachable(let address, let reason):
            return ["?", "unreachable", "-", "-", "-", "-", "-", "no", "-", "-", "\(address) (\(reason))"]
        case .responded(let address, let json):
            let document = Report<StatusFields>(json: json)
            return [
                document.cell(\.node), role(of: document), document.cell(\.term),
                document.cell(\.leader), document.cell(\.commit), document.cell(\.applied),
                lag(of: document), document.ready ? "yes" : "no", peers(of: document), free(of: document),
                (document.relayed ? "via " : "") + "\(address)",
            ]
        }
    }

    private func role(of document: Report<StatusFields>) -> String {
        if document.oldCopy { return "old copy (waiting for the others)" }
        if document.learners.contains(where: { $0 == document.node }) { return "learner" }
        if document.member == false {
            // A new node learns of its membership only at the end of its copy.
            return best?.learners.contains { $0 == document.node } == true ? "learner" : "not a member"
        }
        let role = document.role == "preCandidate" ? "candidate" : document.role
        return role + (document.rejoining ? " (rejoining)" : "")
    }

    /// The members that the node cannot reach; "ok" if it reaches all, and "-" if there are no others.
    private func peers(of document: Report<StatusFields>) -> String {
        if document.links.isEmpty { return "-" }
        let ids = document.links.filter { !$0.reachable }.map { $0.cell(\.node) }
        return ids.isEmpty ? "ok" : "cannot reach " + ids.joined(separator: ",")
    }

    /// Free space on the node's disk, with "(low)" if that is less than `min-free-bytes`.
    private func free(of document: Report<StatusFields>) -> String {
        guard let disk = document.disk else { return "-" }
        return NumberText.bytes(disk.free) + (disk.low ? " (low)" : "")
    }

    /// Number of log entries that the node does not have on disk yet, according to the leader. If the node is not in
    /// sync, its lag in time follows.
    private func lag(of document: Report<StatusFields>) -> String {
        guard let leader, let node = document.node else { return "-" }
        if node == leader { return "0" }
        let followers = nodes.compactMap(\.document).first { $0.node == leader }?.followers
        guard let follower = followers?.first(where: { $0.node == node }) else { return "-" }
        let lag = follower.lag
        // A new leader assumes an empty log for a node that has not replied to it, so `lag` is too high. Subtract the
        // node's own commit index, or show nothing if the node does not respond to the leader.
        if follower.matched == 0, !follower.answers { return "-" }
        let known = follower.matched == 0 ? min(document.commit, lag) : 0
        guard follower.inSync == false, case let time = follower.lagMilliseconds, time > 0 else {
            return (lag - known).grouped
        }
        return "\((lag - known).grouped) (\(Duration.milliseconds(time).readable))"
    }

    /// Copies of a record, and how many of them acks=all waits for. The text also says if too few nodes are
    /// connected, if a copy in memory is enough, or if acks=1 waits only for the leader.
    private func copies(of topic: Report<TopicStatusFields>) -> String {
        let copies = topic.copies
        guard let voters = best?.voters.count else { return "-" }
        let reachableVoters = best?.role == "leader" ? best?.reachableVoters : nil
        return "\(voters), ack after \(copies)"
            + (reachableVoters.map { $0 < copies ? " (only \($0) reachable)" : "" } ?? "")
            + (topic.flush == "async" ? ", in memory" : "")
            + (topic.leaderAcks ? ", acks=1: leader" : "")
    }

}
