import HoldfastBytes
import HoldfastPorts
import HoldfastSystemIO

/// A call of `ObjectStore` as data, for the store's thread.
enum ObjectRequest: Sendable, CustomStringConvertible {
    case put(String, [ByteSlice])
    case get(String, offset: UInt64, count: Int)
    case list(prefix: String, after: ListPosition?)
    case delete(String)
    /// The two steps of `VersioningObjectStore.keepsDeletedObjects`. Each reads a configuration of the bucket.
    case versioning, lifecycle

    /// Maximum size of the answer to a get.
    static let maximumBytes = 1 << 30

    var name: String {
        switch self {
        case .put(let name, _), .get(let name, _, _), .list(let name, _), .delete(let name): name
        case .versioning: "?versioning"
        case .lifecycle: "?lifecycle"
        }
    }

    var description: String {
        switch self {
        case .put: "writing"
        case .get, .versioning, .lifecycle: "reading"
        case .list: "listing"
        case .delete: "deleting"
        }
    }

    /// Whether the name stays inside the store. Names may come from a manifest, which is input.
    var hasValidName: Bool {
        var parts = ByteString(name).split(separator: "/", omittingEmptySubsequences: false)
        // The last part of a prefix is only the beginning of a part.
        if case .list = self { parts.removeLast() }
        return !name.utf8.contains(0) && parts.allSatisfy { !$0.isEmpty && $0 != "." && $0 != ".." }
    }

    /// The error of this request in the store at `location`.
    func failure(in location: String, _ problem: ObjectStoreError) -> ObjectStoreError {
        ObjectStoreError(
            problem.kind, "\(self) \(location)/\(name.printable) failed: \(problem)", isBusy: problem.isBusy)
    }
}

enum ObjectAnswer: Sendable {
    case done
    case bytes(ByteSlice)
    case page(ObjectPage)
    case keepsVersions(Bool)
}

struct ObjectJob: Sendable {
    let request: ObjectRequest
    /// Gives the result to the event loop. Call it once.
    let finish: @Sendable (Result<ObjectAnswer, ObjectStoreError>) -> Void
}

/// Carries out requests on a thread of its own. Its errors give only the reason, not the request.
protocol ObjectWorker: Sendable {
    /// The body of the thread. Returns after `stop`.
    func run()
    func submit(_ job: ObjectJob)
    func stop()
}
