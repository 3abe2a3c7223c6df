import HoldfastBytes
import HoldfastSystemIO

/// Runs one `holdfast cluster` command: sends the request, retries after temporary errors and shows the progress.
package struct ClusterChange {
    private static let retryDelay = Duration.milliseconds(100)

    private var nodes: AdminNodes

    init(_ arguments: Arguments) throws(CommandError) {
        nodes = try AdminNodes(arguments)
    }

    /// Repeats a request until the change is made. If an earlier attempt may have made it, the error code `doneCode`
    /// (for example "already-member") also means success.
    mutating func post(
        _ action: String, _ node: Int, _ addresses: [(String, String)] = [], doneCode: String
    ) throws(CommandError) {
        let fields = [("node", JSONValue.integer(Int64(node)))] + addresses.map { ($0.0, JSONValue.string($0.1)) }
        try post(action, fields, doneCode: doneCode)
    }

    /// Raises the cluster level (format version). Returns the level that the nodes then report; nil if no node
    /// responds.
    mutating func upgrade() throws(CommandError) -> Int64? {
        try post("upgrade", [], doneCode: nil)
        return statuses().compactMap { $0["level"]?.int }.max()
    }

    private mutating func post(
        _ action: String, _ fields: [(String, JSONValue)], doneCode: String?
    ) throws(CommandError) {
        nodes.restart()
        Progress.show("waiting for the cluster")
        let body = JSONValue.object(fields).encoded
        var mayBeDone = false
        while true {
            guard let failure = request(action, body) else { return }
            if failure.isOutcomeUnknown { mayBeDone = true }
            if mayBeDone, failure.code == doneCode { return }
            let isRetriable = failure.isTemporary || failure.isOutcomeUnknown
            guard isRetriable else { throw nodes.refusal(failure) }
            try nodes.pause(failure.message, isReached: failure.code != "unreachable")
        }
    }

    /// Sends the request to one node after another, until the result is not a temporary error. Returns nil on success.
    private func request(_ action: String, _ body: String) -> AdminErrorResponse? {
        var last = AdminErrorResponse(code: "unreachable", message: "no node answers")
        for admin in nodes.addresses {
            do throws(BlockingError) {
                let response = try BlockingHTTP.post(
                    admin, path: AdminNodes.apiPrefix + "/cluster/\(action)", json: body,
                    token: nodes.token, connectMilliseconds: nodes.connectMilliseconds, timeoutMilliseconds: 15_000)
                if response.status < 300 { return nil }
                let failure = AdminErrorResponse(response)
                if !failure.isTemporary { return failure }
                last = failure
            } catch {
                if error.wasConnected { return AdminErrorResponse(code: "no-answer", message: "\(error)") }
                if last.code == "unreachable" { last = AdminErrorResponse(code: "unreachable", message: "\(error)") }
            }
        }
        return last
    }

    // MARK: Progress

    /// Makes a learner a voting member as soon as it has caught up, and shows its progress until then.
    mutating func awaitCaughtUp(_ node: Int, seconds: Int) throws(CommandError) {
        let deadline = SystemClock.now + .seconds(seconds)
        let body = JSONValue.object([("node", .integer(Int64(node)))]).encoded
        var shown = ""
        var nextLine = Instant.zero
        while true {
            guard let failure = request("promote", body), failure.code != "already-member" else { return }
            let isWaiting =
                failure.code == "not-caught-up" || failure.isTemporary
                || failure.isOutcomeUnknown
            guard isWaiting else { throw nodes.refusal(failure) }
            guard SystemClock.now < deadline else {
                throw .failed(
                    "\(failure.message)\nnode \(node) stays a learner; check that it runs, then use "
                        + "'holdfast cluster promote --node \(node)'")
            }
            if failure.message != shown, SystemClock.now >= nextLine {
                shown = failure.message
                nextLine = SystemClock.now + .seconds(1)
                Progress.show(progress(of: node) ?? failure.message)
            }
            SystemClock.sleep(for: Self.retryDelay)
        }
    }

    private func progress(of node: Int) -> String? {
        for document in statuses() {
            let follower = document["followers"]?.elements.first { $0["node"]?.int == Int64(node) }
            guard let matched = follower?["matched"]?.int, let last = document["last"]?.int else { continue }
            let share = last > 0 ? matched * 100 / last : 100
            return "node \(node): \(matched) of \(last) entries, \(share) %"
        }
        return nil
    }

    mutating func awaitLeader(_ node: Int) throws(CommandError) {
        nodes.restart()
        while !isLeading(node) {
            try nodes.pause("node \(node) has not become the leader in time; see 'holdfast status'", isReached: true)
        }
    }

    /// Whether any node in the newest term names `node` as leader. The command may lack the address of `node` itself.
    private func isLeading(_ node: Int) -> Bool {
        let reports = statuses()
        let newest = reports.compactMap { $0["term"]?.int }.max()
        return reports.contains { $0["term"]?.int == newest && $0["leader"]?.int == Int64(node) }
    }

    private func statuses() -> [JSONValue] {
        ClusterStatus.query(nodes.addresses, token: nodes.token, timeoutMilliseconds: 2_000).compactMap(\.document)
    }
}
