import HoldfastBytes
import HoldfastPorts

/// Bucket in memory that fails like a real one. Each process reaches it through a `SimulatedObjectStore`. The same seed
/// and the same calls give the same run.
package final class SimulatedBucket {
    package enum Operation: Sendable { case put, get, list, delete }

    package struct Request: Sendable {
        package let operation: Operation
        /// Name of the object, or the prefix of a list.
        package let name: String
        /// Number that the sender has given to `connect`.
        package let sender: Int
        /// Contents of a put; empty for other requests.
        package let bytes: ByteSlice
    }

    /// Faults for the requests that are sent from now on. Times are in milliseconds.
    package struct Faults: Sendable {
        /// Time until a request takes effect. Its answer takes another such time.
        package var latency: ClosedRange<UInt64> = 0...0
        /// Time after which a request without an answer fails.
        package var timeout: UInt64 = 1_000
        /// Error with which all requests fail, without an effect; nil while the bucket works.
        package var outage: ObjectStoreError.Kind?
        /// Whether all requests time out, without an effect.
        package var isSilent = false
        /// Number of requests per thousand that fail without an effect.
        package var failedPerMille = 0
        /// Number of requests per thousand that take effect, but time out.
        package var unansweredPerMille = 0
        /// Number of requests per thousand that time out, and take effect `lateness` after that.
        package var latePerMille = 0
        package var lateness: ClosedRange<UInt64> = 1...5_000
        package var stall: UInt64 = 2_000

        package init() {}
    }

    /// Outcome of a request that a fault has hit.
    package enum Mishap: Sendable {
        case outage, failed, unanswered, late
        // Only `aim` chooses the rest.
        /// The request fails with 404, without an effect.
        case notFound
        /// One bit is wrong in what a put stores, or in what a get returns.
        case damaged
        /// The request succeeds, but its answer takes `Faults.stall` longer.
        case stalled
    }

    package var faults = Faults()
    /// Maximum number of objects in a page of a list.
    package var pageSize = ObjectPage.maximumCount
    /// Time for which lists leave out a new object.
    package var listLag = Duration.zero
    /// Chooses the fault for an individual request. If it returns nil, `faults` decides.
    package var aim: ((Request) -> Mishap?)?
    /// Called when a request is sent, with the fault that hits it.
    package var onRequest: ((Request, Mishap?) -> Void)?
    /// Called just before a request takes effect.
    package var onEffect: ((Request) -> Void)?
    /// Names of all objects, sorted by their bytes.
    package private(set) var names: [String] = []

    let clock: any Clock
    private var objects: [String: (bytes: ByteSlice, modifiedMs: Int64)] = [:]
    /// Requests that have not taken effect yet, in the order of their due times.
    private var underWay: [(due: Instant, run: () -> Void)] = []
    private var random: SimulationRandom

    package init(seed: UInt64, clock: any Clock) {
        random = SimulationRandom(seed: seed)
        self.clock = clock
    }

    /// Returns the connection of a new process.
    package func connect(sender: Int = 0) -> SimulatedObjectStore { SimulatedObjectStore(self, sender: sender) }

    /// Whether all requests so far have taken effect or failed.
    package var isIdle: Bool { underWay.isEmpty }

    /// Carries out the requests that are due. Their senders may have ended long ago.
    package func runDue() {
        while let next = underWay.first, next.due <= clock.now {
            underWay.removeFirst()
            next.run()
        }
    }

    // MARK: Direct access, as by another program

    package func contents(_ name: String) -> ByteSlice? { objects[name]?.bytes }
    package var usedBytes: Int { objects.values.reduce(0) { $0 + $1.bytes.count } }

    package func write(_ name: String, _ bytes: ByteSlice) {
        let old = objects.updateValue((bytes, clock.wallMilliseconds), forKey: name)
        if old == nil { names.insert(name, at: position(of: name)) }
    }

    package func remove(_ name: String) {
        if objects.removeValue(forKey: name) != nil { names.remove(at: position(of: name)) }
    }

    private func position(of name: String) -> Int { names.lowerBound { $0.utf8.lexicographicallyPrecedes(name.utf8) } }

    // MARK: Requests

    func page(prefix: String, after: String?) -> ObjectPage {
        let start = max(position(of: prefix), after.map { position(of: $0 + "\0") } ?? 0)
        let newest = listLag == .zero ? .max : clock.wallMilliseconds - listLag.wholeMilliseconds
        var found: [String] = []
        for name in names[start...] {
            guard found.count <= pageSize, name.utf8.starts(with: prefix.utf8) else { break }
            if objects[name]?.modifiedMs ?? 0 <= newest { found.append(name) }
        }
        let listed = found.prefix(pageSize).compactMap { name in
            objects[name].map { StoredObject(name: name, size: UInt64($0.bytes.count), modifiedMs: $0.modifiedMs) }
        }
        return ObjectPage(objects: listed, isTruncated: found.count > pageSize)
    }

    /// Decides the fate of a request. `effect` is told whether to damage the bytes. `answer` gets the result, and the
    /// time at which it reaches the sender.
    func send<Value>(
        _ request: Request, effect: @escaping (SimulatedBucket, _ damages: Bool) -> Result<Value, ObjectStoreError>,
        answer: @escaping (Instant, Result<Value, ObjectStoreError>) -> Void
    ) {
        let mishap = aim?(request) ?? drawMishap()
        onRequest?(request, mishap)
        let arrival = clock.now + .milliseconds(random.between(faults.latency))
        let stall = mishap == .stalled ? faults.stall : 0
        let reply = arrival + .milliseconds(random.between(faults.latency) + stall)
        let timeout = clock.now + .milliseconds(faults.timeout)
        func fail(at time: Instant, _ kind: ObjectStoreError.Kind, _ reason: String) {
            answer(time, .failure(ObjectStoreError(kind, "\(request.operation) \(request.name): \(reason)")))
        }
        if mishap == .outage, faults.isSilent { return fail(at: timeout, .unreachable, "no answer") }
        if mishap == .outage { return fail(at: reply, faults.outage ?? .unreachable, "the bucket is out of service") }
        if mishap == .failed { return fail(at: reply, .unreachable, "internal error") }
        if mishap == .notFound { return fail(at: reply, .notFound, "the object does not exist") }
        let isAnswered = mishap == .stalled || (mishap == nil || mishap == .damaged) && reply <= timeout
        if !isAnswered { fail(at: timeout, .unreachable, "no answer") }
        let due = mishap == .late ? timeout + .milliseconds(random.between(faults.lateness)) : arrival
        let run = { [unowned self] in
            onEffect?(request)
            let result = effect(self, mishap == .damaged)
            if isAnswered { answer(reply, result) }
        }
        underWay.insert((due, run), at: underWay.lowerBound { $0.due <= due })
    }

    /// Returns a copy with one wrong bit.
    func damaged(_ bytes: ByteSlice) -> ByteSlice {
        var copy = bytes.array
        if !copy.isEmpty { copy[random.below(bytes.count)] ^= 1 }
        return ByteSlice(copy)
    }

    private func drawMishap() -> Mishap? {
        if faults.outage != nil || faults.isSilent { return .outage }
        if random.chance(perMille: faults.failedPerMille) { return .failed }
        if random.chance(perMille: faults.unansweredPerMille) { return .unanswered }
        return random.chance(perMille: faults.latePerMille) ? .late : nil
    }
}
