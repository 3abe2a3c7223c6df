import HoldfastBytes
import HoldfastGatewayCore
import HoldfastOperations
import HoldfastRocketMQWire

/// Limits the JSON that the event loop handles in heartbeats, locks and all other requests but sends.
///
/// Each connection has a small allowance of its own, so ordinary clients never wait. Beyond it, all connections share
/// a rate, and take turns. The link holds a pending request and all later ones.
final class BodyBudget {
    /// The rest of one connection's allowance.
    struct Allowance {
        fileprivate var bytes = 0
        fileprivate var end = Instant.zero
    }

    /// Growth of the shared budget at each tick, in bytes: about 5 MiB a second.
    static let bytesPerTick = 256 << 10
    private static let allowanceBytes = 16 << 10
    private static let allowanceTime = Duration.seconds(10)

    /// The shared budget, in bytes. A large request makes it negative.
    private var balance = bytesPerTick
    private let queue = FairQueue()
    /// Resumes the connection whose turn is next.
    private var next: (() -> Void)?

    /// Returns false if the request waits. The session then receives its frame again.
    func admit(_ request: Request) throws(RocketMQError) -> Bool {
        let session = request.session
        let cost = Self.cost(of: request)
        if cost == 0 { return true }
        let now = session.link.hub.now
        if now >= session.allowance.end {
            session.allowance = Allowance(bytes: Self.allowanceBytes, end: now + Self.allowanceTime)
        }
        if cost <= session.allowance.bytes {
            session.allowance.bytes -= cost
        } else if balance > 0 {
            balance -= cost
        } else {
            try wait(request)
            return false
        }
        return true
    }

    private static func cost(of request: Request) -> Int {
        switch request.command.requestCode {
        // `Sends` has its own budget.
        case .sendMessage, .sendMessageV2, .sendBatchMessage: 0
        // The node registers the rest of the heartbeat again.
        case .unregisterClient: request.session.registration?.bytes ?? 0
        // A larger body is refused unread.
        default: min(request.command.body.count, JSONValue.maximumBodyBytes)
        }
    }

    private func wait(_ request: Request) throws(RocketMQError) {
        let link = request.session.link
        let responder = try request.responder.holding(request.frame.count)
        link.hold(request.frame)
        queue.add(link, outlivesLink: true) { [unowned self] done in
            let resume = {
                responder.finish()
                link.release()
                done()
            }
            if balance > 0 { resume() } else { next = resume }
        }
    }

    func tick() {
        balance = min(balance + Self.bytesPerTick, Self.bytesPerTick)
        if balance > 0 { next.take()?() }
    }

    func abandon() { next = nil }
}
