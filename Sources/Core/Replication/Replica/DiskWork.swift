import HoldfastBytes
import HoldfastPorts

/// Closures that handle the results of disk work.
struct DiskWork {
    typealias BatchContinuation = () -> Void
    typealias ReadContinuation = (ByteSlice?) -> Void
    typealias JobContinuation = (DiskError?) -> Void

    /// Pending batches. They complete in the order in which they were submitted.
    private var batches = Deque<(token: UInt64, completed: BatchContinuation)>()
    /// Pending reads and jobs. They complete in any order.
    private var reads: [UInt64: ReadContinuation] = [:]
    private var jobs: [UInt64: JobContinuation] = [:]
    private(set) var nextToken: UInt64 = 1

    /// Whether no write is in progress.
    var isIdle: Bool { batches.isEmpty }

    mutating func addBatch(_ completed: @escaping BatchContinuation) -> UInt64 {
        let token = takeToken()
        batches.append((token, completed))
        return token
    }

    mutating func addRead(_ completed: @escaping ReadContinuation) -> UInt64 {
        let token = takeToken()
        reads[token] = completed
        return token
    }

    mutating func addJob(_ completed: @escaping JobContinuation) -> UInt64 {
        let token = takeToken()
        jobs[token] = completed
        return token
    }

    private mutating func takeToken() -> UInt64 {
        defer { nextToken += 1 }
        return nextToken
    }

    mutating func endBatch(_ token: UInt64) -> BatchContinuation {
        guard batches.first?.token == token else { fatalError("disk batch \(token) out of order") }
        return batches.removeFirst().completed
    }

    mutating func endRead(_ token: UInt64) -> ReadContinuation? { reads.removeValue(forKey: token) }
    mutating func endJob(_ token: UInt64) -> JobContinuation? { jobs.removeValue(forKey: token) }
}
