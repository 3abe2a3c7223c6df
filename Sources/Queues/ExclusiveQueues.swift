import HoldfastBroker
import HoldfastBytes

/// The exclusive queues of all connections, and the memory that they and their messages take.
struct ExclusiveQueues {
    /// Maximum number for one connection.
    static let maximumPerClient = 10_000

    /// Sorted by `QueueName.topicName`.
    private(set) var byName = ChunkedArray<(topic: String, queue: LeaderQueue)>()
    private var byClient: [QueueClient: [QueueID: LeaderQueue]] = [:]
    /// Deleted queues that still have dead letters to move, or memory to free.
    var ending: [QueueID: LeaderQueue] = [:]
    private var nextID = LeaderQueue.firstExclusiveID
    private var byUser = SharedUsage<ByteString>()
    private var byConnection = SharedUsage<QueueClient>()

    var memoryBytes: Int { byUser.total }

    func count(of client: QueueClient) -> Int { byClient[client]?.count ?? 0 }
    func queues(of client: QueueClient) -> [LeaderQueue] { byClient[client]?.values.sorted { $0.id < $1.id } ?? [] }

    /// Number of bytes that a connection may still add. A user gets half of `limit`, and a connection half of that.
    func room(for client: QueueClient, of user: ByteString, limit: Int) -> Int {
        (byUser.room(for: user, limit: limit) - byConnection[client]) / 2
    }

    mutating func add(_ declaration: QueueDeclaration, for client: QueueClient, now: Instant) -> LeaderQueue {
        let queue = LeaderQueue(id: nextID, declaration, owner: client, ReadyMessages(), now: now)
        let topic = declaration.name.topicName
        nextID += 1
        byName.insert((topic, queue), at: byName.lowerBound { $0.topic < topic })
        byClient[client, default: [:]][queue.id] = queue
        charge(declaration.memoryBytes, to: queue)
        return queue
    }

    /// Moves a queue to `ending`.
    mutating func end(_ queue: LeaderQueue) {
        guard let client = queue.owner, byClient[client]?.removeValue(forKey: queue.id) != nil else { return }
        if count(of: client) == 0 { byClient[client] = nil }
        let topic = queue.name.topicName
        byName.remove(at: byName.lowerBound { $0.topic < topic })
        ending[queue.id] = queue
    }

    /// Frees a queue of `ending`.
    mutating func release(_ queue: LeaderQueue) {
        ending[queue.id] = nil
        charge(-queue.memoryBytes, to: queue)
        queue.reader.own = [:]
    }

    /// `bytes` is negative if memory is freed.
    mutating func charge(_ bytes: Int, to queue: LeaderQueue) {
        queue.memoryBytes += bytes
        byUser.add(bytes, to: queue.declaration.owner)
        byConnection.add(bytes, to: queue.owner ?? 0)
    }
}
