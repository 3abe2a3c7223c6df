import HoldfastBytes
import HoldfastNode

/// A client's request that only the leader can carry out.
package protocol LeaderRequest: AnyObject {
    var link: ClientLink { get }
    /// The frame as the client sent it, to be passed on to another node.
    var frame: ByteSlice { get }
    var deadline: Instant { get }
    /// Time when the wait for a leader ends.
    var leaderDeadline: Instant { get }

    /// Carries the request out. Called only after a majority has confirmed that this node leads.
    func run()
    func refuse(_ reason: LeaderRefusal)
    /// Answers the client with the leader's response. If it is empty, the client's connection must be closed instead.
    func answer(relayed reply: ByteSlice)
}

package enum LeaderRefusal {
    /// No leader takes requests now. The request was not carried out.
    case noLeader
    /// The request was passed on, and no answer came. The leader may have carried it out.
    case unanswered
}

extension GatewayHub {
    /// Extra time after the request's deadline, so that the leader's own timeout error can still arrive.
    private static let relayTime = Duration.milliseconds(500)

    /// Carries the request out if this node leads; otherwise passes it on to the leader. If there is no leader, the
    /// request waits for one until `leaderDeadline`. A request is passed on only once: otherwise, two nodes that take
    /// each other for the leader would send it back and forth.
    package func dispatch(_ request: any LeaderRequest) {
        if request.link.isClosed { return }
        if replica.leader != nil { return confirm(request) }
        if replica.isLeader || replica.leaderID == nil {
            if now < request.leaderDeadline { return parked.append(request) }
            return request.refuse(.noLeader)
        }
        if request.link.isForwarded { return request.refuse(.noLeader) }
        metrics.forwardedRequests += 1
        let forwarded = ForwardedRequest(client: request.link.client, frame: request.frame)
        let isPassedOn = node.forwardToLeader(
            forwarded.bytes, on: request.link.channel, deadline: request.deadline + Self.relayTime
        ) { reply in
            if let reply { request.answer(relayed: reply) } else { request.refuse(.unanswered) }
        }
        if !isPassedOn { request.refuse(.noLeader) }
    }

    /// Carries the request out after a majority has confirmed that this node leads. Otherwise a deposed leader could
    /// answer from an old state, for example that a topic does not exist, although its successor has created it.
    private func confirm(_ request: any LeaderRequest) {
        confirming.append(request)
        replica.readBarrier { [unowned self] isCurrent in
            guard let position = confirming.firstIndex(where: { $0 === request }) else { return }
            confirming.remove(at: position)
            if isCurrent, replica.leader != nil { return request.run() }
            if now < request.leaderDeadline { parked.append(request) } else { request.refuse(.noLeader) }
        }
    }

    func retryParked() {
        guard !parked.isEmpty else { return }
        let requests = parked
        parked = []
        for request in requests { dispatch(request) }
    }

    func refuseUnconfirmed(now: Instant) {
        for request in confirming where request.deadline <= now { request.refuse(.noLeader) }
        confirming.removeAll { $0.deadline <= now }
    }
}
