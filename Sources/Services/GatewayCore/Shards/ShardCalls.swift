import HoldfastBytes

/// The shards of a cluster, as one node's settings name them. Each shard is a whole Raft group with its own log.
package struct ShardSettings: Equatable, Sendable {
    package struct Other: Equatable, Sendable {
        package let shard: Int
        /// Admin addresses of the shard's nodes; never empty.
        package let addresses: [String]

        package init(shard: Int, addresses: [String]) {
            self.shard = shard
            self.addresses = addresses
        }
    }

    /// Range of the numbers of shards.
    package static let numbers = 0...15

    package let own: Int
    /// The other shards, by ascending number.
    package let others: [Other]

    package init(own: Int, others: [Other]) {
        self.own = own
        self.others = others.sorted { $0.shard < $1.shard }
    }

    /// Numbers of all shards, ascending.
    package var all: [Int] { ([own] + others.map(\.shard)).sorted() }
}

/// Request for the status of another shard.
package struct ShardQuery: Equatable, Sendable {
    /// Path of the request on the admin port.
    package static let path: ByteString = "/shard/status"

    /// `ShardTopics.digest` of the topics that the caller has. The answer leaves out the same topics.
    package let topics: UInt64?
    /// `ShardStatus.digest` of the caller's status. The answer waits while the status is the same.
    package let seen: UInt64?

    package init(topics: UInt64?, seen: UInt64?) {
        self.topics = topics
        self.seen = seen
    }

    /// Reads the parameters of `target`. A malformed one counts as missing.
    package init(parameters: (ByteString) -> ByteString?) {
        topics = parameters("topics").flatMap { UInt64($0) }
        seen = parameters("seen").flatMap { UInt64($0) }
    }

    /// Path and query of the HTTP request.
    var target: String { "\(Self.path)?topics=\(topics?.description ?? "")&seen=\(seen?.description ?? "")" }
}

/// A call to a node of another shard. No call changes the replicated state there.
package enum ShardRequest: Equatable, Sendable {
    case status(ShardQuery)
    case names(NameQuery)

    /// Paths of all calls on the admin port.
    package static let paths = [ShardQuery.path, NameQuery.path]

    /// Path and query of the HTTP request.
    package var target: String {
        switch self {
        case .status(let query): query.target
        case .names(let query): query.target
        }
    }

    /// Maximum size of the answer, in bytes.
    package var maximumAnswerBytes: Int {
        switch self {
        case .status: ShardAnswer.maximumBytes
        case .names: NameAnswer.maximumBytes
        }
    }
}

package enum ShardCallError: Error, Equatable, Sendable {
    /// The node is down, busy, or out of reach.
    case unreachable(String)
    /// The call cannot succeed until an operator corrects a setting.
    case refused(String)

    package var reason: String {
        switch self {
        case .unreachable(let reason), .refused(let reason): reason
        }
    }
}

/// Port for calls to the nodes of other shards. A call may be lost or late.
package protocol ShardCalls: AnyObject {
    /// Sends a request to a node. `done` runs once, on the event loop, with the bytes of the answer.
    func ask(
        _ address: String, ofShard shard: Int, _ request: ShardRequest,
        done: @escaping (Result<ByteSlice, ShardCallError>) -> Void)
}
