import HoldfastBroker
import HoldfastBytes

/// Reason why a message does not reach the queue or topic that the leader is moving it to.
package enum Obstacle: Equatable, Sendable {
    case noExchange, missingExchange, noRoute, targetFull, cycle, denied, tooCostly, headersTooLarge, unreadable
    case lowDisk, diskQuota, overRateQuota, tooLarge, noDeadLetterQueue, noDelayQueue, noPendingList, undecidedID
    case rejected, noBinding, noOrigin, missingTarget, forbiddenTarget
    case refused(BrokerError)
    case objection(String)

    /// A clause that can follow "because". It is also the value of the header `x-dlq-reason`.
    package var text: String {
        switch self {
        case .noExchange: "the message has exceeded the delivery limit, and the queue has no dead-letter exchange"
        case .missingExchange: "the dead-letter exchange does not exist"
        case .noRoute: "the dead-letter exchange has no route for the message"
        case .targetFull: "the target queue is full"
        case .cycle: "the message has been in the target queue before, and nobody has rejected it since"
        case .denied: "an access rule forbids the dead-letter exchange or the target queue"
        case .tooCostly: "the message is too costly to route, would get too many copies, or has passed 100 queues"
        case .headersTooLarge: "the headers do not fit into a frame"
        case .unreadable: "the Kafka record cannot be converted; the body is its batch"
        case .lowDisk: "disks are low on space"
        case .diskQuota: "the target exceeds its owner's disk quota"
        case .overRateQuota: "the user has exceeded the rate quota producer_byte_rate"
        case .tooLarge: "the message is larger than max-request-bytes allows"
        case .noDeadLetterQueue: "the queue dlq.<queue> is full or cannot be created"
        case .noDelayQueue: "the delay queue is being created"
        case .noPendingList: "the pending list of a full queue is being created"
        case .undecidedID: "an open transaction has the message's id, or the memory for ids is full"
        case .rejected: "a consumer has rejected the message, and the queue has no dead-letter exchange"
        case .noBinding: "no queue matches the message's routing key"
        case .noOrigin: "a client has published the message here, so the broker does not know where it came from"
        case .missingTarget: "the message's queue no longer exists"
        case .forbiddenTarget: "the user may not write to the message's queue or exchange"
        case .refused(let error): "\(error)"
        case .objection(let text): text
        }
    }
}

/// A move that waits for the end of an obstacle, in the leader's memory.
struct Hold {
    static let alarmDelay = Duration.seconds(10)

    let obstacle: Obstacle
    let since: Instant
    private let refusals: UInt8
    var retryAt: Instant

    /// `earlier` is the hold of the same move, if it was refused before.
    init(_ obstacle: Obstacle, after earlier: Hold?, now: Instant) {
        self.obstacle = obstacle
        since = earlier?.since ?? now
        refusals = earlier.map { min($0.refusals, 32) + 1 } ?? 0
        retryAt = now + .milliseconds(Self.backoff(afterRefusals: refusals, in: 20...1_000))
    }

    /// Time until the next attempt, in milliseconds. It doubles with each refusal.
    static func backoff(afterRefusals count: UInt8, in range: ClosedRange<Int64>) -> Int64 {
        min(range.lowerBound << Int64(min(count, 32)), range.upperBound)
    }

    /// The obstacle, if it has lasted long enough for an alarm.
    func alarm(now: Instant) -> Obstacle? { now - since >= Self.alarmDelay ? obstacle : nil }
}
