import HoldfastBytes
import HoldfastPorts
import HoldfastSystemIO

/// Real `ObjectStore`: a bucket or a directory. It has one thread, which ends when the store is released.
package final class SystemObjectStore: VersioningObjectStore {
    private struct Outcome: Sendable {
        let token: UInt64
        let result: Result<ObjectAnswer, ObjectStoreError>
    }

    private final class Waiters {
        var byToken: [UInt64: Completion<ObjectAnswer>] = [:]
    }

    /// The URL of the bucket with its prefix, or the path of the directory.
    package let location: String
    private let worker: any ObjectWorker
    private let outcomes: Mailbox<Outcome>
    private let waiters = Waiters()
    private var lastToken: UInt64 = 0

    /// Sends no request, and reads no credentials yet.
    package convenience init(bucket: BucketSettings, loop: EventLoop) throws(SystemError) {
        try self.init(BucketWorker(bucket), location: bucket.description, loop: loop)
    }

    package convenience init(directory: SystemDisk, loop: EventLoop) throws(SystemError) {
        try self.init(DirectoryWorker(disk: directory), location: directory.root, loop: loop)
    }

    init(_ worker: any ObjectWorker, location: String, loop: EventLoop) throws(SystemError) {
        self.worker = worker
        self.location = location
        outcomes = loop.makeMailbox(of: Outcome.self) { [waiters] outcomes in
            for outcome in outcomes {
                let done = waiters.byToken.removeValue(forKey: outcome.token)
                done?(outcome.result)
            }
        }
        _ = try WorkerThread("object-store") { worker.run() }
    }

    deinit { worker.stop() }

    package func put(_ name: String, _ pieces: [ByteSlice], done: @escaping Completion<Void>) {
        submit(.put(name, pieces)) { done($0.map { _ in }) }
    }

    package func get(_ name: String, offset: UInt64, count: Int, done: @escaping Completion<ByteSlice>) {
        guard count > 0 else { fatalError("get of \(count) bytes of \(name)") }
        submit(.get(name, offset: offset, count: count)) { result in
            done(
                result.map { answer in
                    guard case .bytes(let bytes) = answer else { fatalError("a get has the answer \(answer)") }
                    return bytes
                })
        }
    }

    package func list(prefix: String, after: ListPosition?, done: @escaping Completion<ObjectPage>) {
        submit(.list(prefix: prefix, after: after)) { result in
            done(
                result.map { answer in
                    guard case .page(let page) = answer else { fatalError("a list has the answer \(answer)") }
                    return page
                })
        }
    }

    package func delete(_ name: String, done: @escaping Completion<Void>) {
        submit(.delete(name)) { done($0.map { _ in }) }
    }

    package func keepsDeletedObjects(done: @escaping Completion<Bool>) {
        submit(.versioning) { result in done(result.map { if case .keepsVersions(true) = $0 { true } else { false } }) }
    }

    private func submit(_ request: ObjectRequest, done: @escaping Completion<ObjectAnswer>) {
        lastToken += 1
        waiters.byToken[lastToken] = done
        let job = ObjectJob(request: request) { [outcomes, location, token = lastToken] result in
            outcomes.post(Outcome(token: token, result: result.mapError { request.failure(in: location, $0) }))
        }
        guard request.hasValidName else {
            return job.finish(.failure(ObjectStoreError(.refused, "this is not a valid name for an object")))
        }
        worker.submit(job)
    }
}
