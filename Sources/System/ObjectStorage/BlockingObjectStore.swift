import HoldfastBytes
import HoldfastPorts
import HoldfastSystemIO

/// An `ObjectStore` for commands: its calls wait, and retry a request while the store is unreachable.
package final class BlockingObjectStore: CustomStringConvertible {
    /// A request that runs on the store's thread while the caller works.
    package final class Pending<Value> {
        fileprivate typealias Completion = (Result<Value, ObjectStoreError>) -> Void

        private let owner: BlockingObjectStore
        private let send: (@escaping Completion) -> Void
        /// Time of the first failure. The caller may begin to wait long after the request was sent.
        private lazy var failingSince = SystemClock.now
        private var result: Result<Value, ObjectStoreError>?

        fileprivate init(_ owner: BlockingObjectStore, send: @escaping (@escaping Completion) -> Void) {
            self.owner = owner
            self.send = send
            attempt(pause: .milliseconds(100))
        }

        /// `pause` is the time until the next attempt.
        private func attempt(pause: Duration) {
            send { [weak self] result in
                guard let self else { return }
                if case .success = result { owner.hasAnswered = true }
                guard case .failure(let error) = result, owner.retries(error, after: SystemClock.now - failingSince)
                else {
                    self.result = result
                    return
                }
                owner.loop.schedule(after: pause) { [weak self] in self?.attempt(pause: min(pause * 2, .seconds(8))) }
            }
        }

        package func wait() throws(ObjectStoreError) -> Value {
            while true {
                if let result { return try result.get() }
                owner.loop.turn()
            }
        }
    }

    /// Maximum number of objects in a list. Two days of backups have 200,000.
    private static let maximumListed = 5_000_000
    package static let briefRetryTime = Duration.seconds(3)

    package let loop: EventLoop
    package let store: any ObjectStore
    package let description: String
    /// Time for which a failed request is retried. A store that has never answered gets only `briefRetryTime`, because
    /// its address may be wrong.
    package var retryTime = Duration.minutes(15)
    /// Gets the error of a request that is still being retried, at most once a minute.
    package var onDelay: (ObjectStoreError) -> Void = { _ in }
    private var hasAnswered = false
    private var nextWarning = Instant.zero

    package convenience init(bucket: BucketSettings) throws(ObjectStoreError) {
        try self.init(BucketWorker(bucket), location: bucket.description)
    }

    /// With `creating`, creates the directory if it is missing.
    package convenience init(directory: String, creating: Bool) throws(ObjectStoreError) {
        let disk: SystemDisk
        do {
            disk = try SystemDisk(root: directory, creating: creating, exclusive: false)
        } catch {
            throw ObjectStoreError(.refused, "\(error)")
        }
        try self.init(DirectoryWorker(disk: disk), location: directory)
    }

    init(_ worker: any ObjectWorker, location: String) throws(ObjectStoreError) {
        description = location
        do {
            loop = try EventLoop()
            store = try SystemObjectStore(worker, location: location, loop: loop)
        } catch {
            throw ObjectStoreError(.refused, "\(error)")
        }
    }

    /// Whether to retry a request that has been failing for `time`.
    func retries(_ error: ObjectStoreError, after time: Duration) -> Bool {
        if error.isBusy { hasAnswered = true }
        guard error.kind == .unreachable, max(time, .zero) < retryTime else { return false }
        if time < Self.briefRetryTime { return true }
        if hasAnswered, SystemClock.now >= nextWarning {
            nextWarning = SystemClock.now + .minutes(1)
            onDelay(error)
        }
        return hasAnswered
    }

    package func startPut(_ name: String, _ pieces: [ByteSlice]) -> Pending<Void> {
        Pending(self) { [store] in store.put(name, pieces, done: $0) }
    }

    package func startGet(_ name: String, offset: UInt64 = 0, count: Int = .max) -> Pending<ByteSlice> {
        Pending(self) { [store] in store.get(name, offset: offset, count: count, done: $0) }
    }

    package func put(_ name: String, _ pieces: [ByteSlice]) throws(ObjectStoreError) {
        try startPut(name, pieces).wait()
    }

    package func get(_ name: String, offset: UInt64 = 0, count: Int = .max) throws(ObjectStoreError) -> ByteSlice {
        try startGet(name, offset: offset, count: count).wait()
    }

    package func startDelete(_ name: String) -> Pending<Void> {
        Pending(self) { [store] in store.delete(name, done: $0) }
    }

    package func delete(_ name: String) throws(ObjectStoreError) { try startDelete(name).wait() }

    /// All objects whose names begin with `prefix`, sorted by name.
    package func list(prefix: String) throws(ObjectStoreError) -> [StoredObject] {
        var objects: [StoredObject] = []
        var next: ListPosition?
        while objects.count <= Self.maximumListed {
            let after = next
            let page = try Pending<ObjectPage>(self) { [store] in store.list(prefix: prefix, after: after, done: $0) }
                .wait()
            objects += page.objects
            next = page.next
            if next == nil { return objects }
        }
        throw ObjectStoreError(
            .refused, "\(self)/\(prefix) has more than \(Self.maximumListed) objects; give Holdfast a prefix of its own"
        )
    }
}
