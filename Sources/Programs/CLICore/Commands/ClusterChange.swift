import HoldfastBytes
import HoldfastReports
import HoldfastSystemIO

/// Runs one `holdfast cluster` command: sends the request, retries after temporary errors and shows the progress.
package struct ClusterChange {
    private static let retryDelay = Duration.milliseconds(100)

    /// Refusals that last only a moment after an election or a restart, until the leader has heard from all nodes.
    private static let briefRefusals = ["not-caught-up", "member-absent"]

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

    /// Raises the cluster level (format version). Returns the levels that the nodes report before and after; nil if no
    /// node responds.
    mutating func upgrade() throws(CommandError) -> (before: Int64?, after: Int64?) {
        let before = statuses().compactMap { $0.level }.max()
        try post("upgrade", [], doneCode: nil)
        return (before, statuses().compactMap { $0.level }.max())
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
            let isRetriable =
                failure.isTemporary || failure.isOutcomeUnknown || Self.briefRefusals.contains(failure.code)
            guard isRetriable else { throw nodes.refusal(failure) }
            try nodes.pause(failure.message, isReached: failure.code != "unreachable")
        }
    }

    /// Sends the request to one node after another, until the result is not a temporary error. Returns nil on success.
    private func request(_ action: String, _ body: String) -> AdminErrorResponse? {
        var last = AdminErrorResponse(code: "unreachable", message: "no node is responding")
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

    /// Makes a learner a voting member as soon as it has caught up, and shows its progress until then. Fails if the
    /// copy does not advance for `seconds`.
    mutating func awaitCaughtUp(_ node: Int, seconds: Int) throws(CommandError) {
        var deadline = SystemClock.now + .seconds(seconds)
        let body = JSONValue.object([("node", .integer(Int64(node)))]).encoded
        var copied: Int64?
        var nextLine = Instant.zero
        while true {
            guard let failure = request("promote", body), failure.code != "already-member" else { return }
            let isWaiting =
                failure.code == "not-caught-up" || failure.isTemporary
                || failure.isOutcomeUnknown
            guard isWaiting else { throw nodes.refusal(failure) }
            if SystemClock.now >= nextLine {
                nextLine = SystemClock.now + .seconds(1)
                let follower = follower(node)
                if let done = follower?.copy?.done, done != copied {
                    copied = done
                    deadline = SystemClock.now + .seconds(seconds + 1)
                }
                Progress.show(follower.flatMap(ClusterStatus.copyText) ?? failure.message)
            }
            guard SystemClock.now < deadline else {
                throw .failed(
                    "\(failure.message)\nnode \(node) remains a learner; check that it is running, then use "
                        + "'holdfast cluster promote --node \(node)'")
            }
            SystemClock.sleep(for: Self.retryDelay)
        }
    }

    /// The leader's row for `node` in its status.
    private func follower(_ node: Int) -> Report<FollowerFields>? {
        var reports = ClusterStatus.query(nodes.addresses, token: nodes.token, timeoutMilliseconds: 2_000)
        if !reports.contains(where: { $0.document?.role == "leader" }) {
            reports = ClusterStatus.members(reports, token: nodes.token, timeout: 2_000)
        }
        let followers = reports.flatMap { $0.document?.followers ?? [] }
        return followers.first { $0.node == Int64(node) }
    }

    mutating func awaitLeader(_ node: Int) throws(CommandError) {
        nodes.restart()
        while !isLeading(node) {
            try nodes.pause("node \(node) did not become the leader in time; see 'holdfast status'", isReached: true)
        }
    }

    /// Whether any node in the newest term names `node` as leader. The command may lack the address of `node` itself.
    private func isLeading(_ node: Int) -> Bool {
        let reports = statuses()
        let newest = reports.map { $0.term }.max()
        return reports.contains { $0.term == newest && $0.leader == Int64(node) }
    }

    private func statuses() -> [Report<StatusFields>] {
        ClusterStatus.query(nodes.addresses, token: nodes.token, timeoutMilliseconds: 2_000).compactMap(\.document)
    }
}
