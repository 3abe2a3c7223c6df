import HoldfastBytes
import HoldfastNode
import HoldfastRecords

/// Costs of the work on queues.
extension Steps {
    /// Cost of serving one queue, or of adding it to a log entry.
    static let queue = 24
    /// Cost of one request of a client, or of one check of its permissions.
    static let request = 32
    /// Cost of removing one offset or partition with its topic.
    static let removal = 8

    /// Cost of copying bytes, with their checksum.
    static func copying(_ bytes: Int) -> Int { bytes >> 7 }

    /// Cost of decoding or encoding properties that take `bytes`.
    static func coding(_ attributes: MessageAttributes, bytes: Int) -> Int {
        2 * attributes.headerValues + copying(bytes)
    }

    /// Maximum cost of decoding a table of this size.
    static func decoding(bytes: Int) -> Int { bytes / 2 }
}

/// Work that the queues may do in one turn of the event loop. The rest waits for the next turn.
///
/// Each kind of work has its own counter, so that no kind starves another. Work is charged after it is done, so a
/// counter can exceed the limit by one operation. `NodeSettings.maximumRoutingSteps` and the size limits bound this
/// excess.
struct WorkBudget {
    enum Kind: Int {
        /// Publishes, acknowledgements and other frames of clients.
        case requests
        /// Replies to requests that have waited for a commit.
        case replies
        /// Deliveries, expiry, dead letters and deletions.
        case queues
    }

    private let limit: Int
    /// Kind of work that `charge` and `isSpent` refer to.
    var kind = Kind.requests
    /// Counter of the event loop's turns, from 0.
    private(set) var turn = 0
    /// Cost of applying the deletions that are proposed. The `Applier` does not know this cost, so new work
    /// waits while it exceeds the limit.
    var debt = 0
    private var spent = SIMD4<Int>.zero

    init(limit: Int) { self.limit = limit }

    mutating func charge(_ steps: Int) { spent[kind.rawValue] += steps }

    var isSpent: Bool { isSpent(kind) }
    func isSpent(_ kind: Kind) -> Bool { steps(of: kind) >= limit || isInDebt && kind != .replies }
    var isInDebt: Bool { debt >= limit }
    func steps(of kind: Kind) -> Int { spent[kind.rawValue] }

    /// Resets the budget for the next turn, and returns the work done in the last turn.
    mutating func renew() -> TurnWork {
        defer {
            spent = .zero
            turn = turn + 1
        }
        return TurnWork(steps: spent.wrappedSum(), isCutShort: spent.max() >= limit)
    }
}
