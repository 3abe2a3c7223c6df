import HoldfastBroker
import HoldfastBytes
import HoldfastRecords

/// The unsettled messages of one exclusive queue.
struct InMemoryMessages {
    fileprivate(set) var byOffset: [Int64: StoredMessage] = [:]
    /// Offset of the oldest unsettled message, or the queue's end if there is none.
    fileprivate var start: Int64 = 0
    /// Memory of the queue and its messages, in bytes.
    fileprivate var byteCount = 0

    var count: Int { byOffset.count }
    var oldest: StoredMessage? { byOffset[start] }
}

/// The exclusive queues of all connections, with their messages and the memory that both take.
struct ExclusiveQueues {
    /// Maximum number of exclusive queues of one connection.
    static let maximumPerClient = 10_000

    /// Queues that are not deleted, sorted by `QueueName.topicName`.
    private(set) var byName = ChunkedArray<(topic: String, queue: LeaderQueue)>()
    private var byClient: [QueueClient: [QueueID: LeaderQueue]] = [:]
    /// Deleted queues that still have dead letters to move, or memory to free.
    private(set) var draining: [QueueID: LeaderQueue] = [:]
    private var nextID = LeaderQueue.firstExclusiveID
    private var byUser = SharedUsage<ByteString>()
    private var byConnection = SharedUsage<QueueClient>()

    var memoryBytes: Int { byUser.total }

    func count(of client: QueueClient) -> Int { byClient[client]?.count ?? 0 }
    func queues(of client: QueueClient) -> [LeaderQueue] { byClient[client]?.values.sorted { $0.id < $1.id } ?? [] }

    /// Number of bytes that a connection may still add. One user can get half of `limit`, and one connection a quarter.
    func availableBytes(for client: QueueClient, of user: ByteString, limit: Int) -> Int {
        (byUser.availableBytes(for: user, limit: limit) - byConnection[client]) / 2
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

    /// Deletes a queue. It stays in `draining` until `release` frees it.
    mutating func delete(_ queue: LeaderQueue) {
        guard let client = queue.owner, byClient[client]?.removeValue(forKey: queue.id) != nil else { return }
        if count(of: client) == 0 { byClient[client] = nil }
        let topic = queue.name.topicName
        byName.remove(at: byName.lowerBound { $0.topic < topic })
        draining[queue.id] = queue
    }

    /// Frees a deleted queue, and removes it from `draining`.
    mutating func release(_ queue: LeaderQueue) {
        draining[queue.id] = nil
        charge(-queue.memory.byteCount, to: queue)
        queue.memory.byOffset = [:]
    }

    mutating func append(_ stored: StoredMessage, to queue: LeaderQueue) {
        queue.memory.byOffset[stored.offset] = stored
        charge(stored.memoryBytes, to: queue)
    }

    mutating func remove(_ offsets: Range<Int64>, from queue: LeaderQueue) {
        var bytes = 0
        for offset in offsets { bytes += queue.memory.byOffset.removeValue(forKey: offset)?.memoryBytes ?? 0 }
        while queue.memory.start < queue.messages.end, queue.memory.byOffset[queue.memory.start] == nil {
            queue.memory.start += 1
        }
        charge(-bytes, to: queue)
    }

    /// Counts memory for a queue, its user and its connection. `bytes` is negative if memory is freed.
    private mutating func charge(_ bytes: Int, to queue: LeaderQueue) {
        queue.memory.byteCount += bytes
        byUser.add(bytes, to: queue.declaration.owner)
        byConnection.add(bytes, to: queue.owner ?? 0)
    }

    /// Describes the first broken invariant; nil if all hold.
    func checkInvariants() -> String? {
        let sum = byName.reduce(draining.values.reduce(0) { $0 + $1.memory.byteCount }) {
            $0 + $1.queue.memory.byteCount
        }
        if sum == byUser.total, sum == byConnection.total { return nil }
        return "exclusive queues take \(sum) bytes; users pay \(byUser.total), connections \(byConnection.total)"
    }
}

extension QueueMessage {
    /// Approximate memory for a message of an exclusive queue, in bytes.
    var memoryBytes: Int { body.count + properties.count + exchange.count + routingKey.count + 512 }
}

extension StoredMessage {
    fileprivate var memoryBytes: Int { message.memoryBytes + (history?.count ?? 0) }
}
