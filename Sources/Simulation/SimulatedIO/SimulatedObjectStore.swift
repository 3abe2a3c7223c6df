import HoldfastBytes
import HoldfastPorts

/// Connection of one process to a `SimulatedBucket`. Answers wait until `deliverNext` delivers them.
package final class SimulatedObjectStore: ObjectStore {
    package let bucket: SimulatedBucket

    private let sender: Int
    private var nextToken = 0
    /// Completion of each open request, by token. The bucket holds none, so it keeps no ended process alive.
    private var completions: [Int: () -> Void] = [:]
    /// Answers on their way, in the order of their due times.
    private var answers: [(due: Instant, token: Int)] = []

    init(_ bucket: SimulatedBucket, sender: Int) {
        self.bucket = bucket
        self.sender = sender
    }

    /// Number of requests whose completion has not been called yet.
    package var openCount: Int { completions.count }

    /// Calls the completion of one request whose answer has arrived. Returns false if there is none.
    @discardableResult package func deliverNext() -> Bool {
        bucket.runDue()
        guard let next = answers.first, next.due <= bucket.clock.now else { return false }
        answers.removeFirst()
        completions.removeValue(forKey: next.token)?()
        return true
    }

    /// Drops all completions, as a process exit does. The requests may still take effect.
    package func dropAll() {
        completions = [:]
        answers = []
    }

    package func put(_ name: String, _ pieces: [ByteSlice], done: @escaping Completion<Void>) {
        var writer = ByteWriter(capacity: pieces.reduce(0) { $0 + $1.count })
        for piece in pieces { writer.bytes(piece) }
        let bytes = writer.finish()
        send(.put, name, bytes, done) { .success($0.write(name, $1 ? $0.damaged(bytes) : bytes)) }
    }

    package func get(_ name: String, offset: UInt64, count: Int, done: @escaping Completion<ByteSlice>) {
        guard count > 0 else { fatalError("get \(name): \(count) bytes") }
        send(.get, name, .empty, done) { bucket, damages in
            guard let bytes = bucket.contents(name) else {
                return .failure(ObjectStoreError(.notFound, "get \(name): the object does not exist"))
            }
            let rest = bytes.dropFirst(Int(min(offset, UInt64(bytes.count))))
            let part = rest.slice(0, min(count, rest.count))
            return .success(damages ? bucket.damaged(part) : part)
        }
    }

    package func list(prefix: String, after: ListPosition?, done: @escaping Completion<ObjectPage>) {
        send(.list, prefix, .empty, done) { bucket, _ in .success(bucket.page(prefix: prefix, after: after?.name)) }
    }

    package func delete(_ name: String, done: @escaping Completion<Void>) {
        send(.delete, name, .empty, done) { bucket, _ in .success(bucket.remove(name)) }
    }

    private func send<Value>(
        _ operation: SimulatedBucket.Operation, _ name: String, _ bytes: ByteSlice, _ done: @escaping Completion<Value>,
        effect: @escaping (SimulatedBucket, _ damages: Bool) -> Result<Value, ObjectStoreError>
    ) {
        let token = nextToken
        nextToken += 1
        var outcome: Result<Value, ObjectStoreError>?
        completions[token] = { if let outcome { done(outcome) } }
        let request = SimulatedBucket.Request(operation: operation, name: name, sender: sender, bytes: bytes)
        bucket.send(request, effect: effect) { [weak self] due, result in
            guard let self else { return }
            outcome = result
            answers.insert((due, token), at: answers.lowerBound { $0.due <= due })
        }
    }
}
