import HoldfastBytes
import HoldfastRecords

extension Binding {
    /// Share of the binding in an exchange of the type `consistentHash`; nil if its key is no valid weight.
    var weight: UInt32? { key.count > 15 ? nil : UInt32(key).flatMap { $0 > 0 ? $0 : nil } }
}

/// The bindings of a hashing exchange, prepared once for all messages.
///
/// Never change these hashes: leaders of different builds must choose the same queue.
struct HashedBindings: Sendable {
    /// Sorted, because the order of the index depends on binding keys, and on ids that differ between nodes.
    private var destinations: [Binding.Destination] = []
    /// One element for each destination. The weight is 0 if the binding's key is no valid weight.
    private var shares: [(seed: UInt64, weight: UInt64)] = []

    /// The result is incomplete if `search` is over its budget.
    init(_ index: BindingIndex, from source: BindingIndex.Endpoint, _ search: inout BindingSearch) {
        var rows: [(destination: Binding.Destination, seed: UInt64, weight: UInt64)] = []
        search.steps += 2 * BindingSearch.lookUpSteps
        for entry in index.entries(from: source) {
            search.steps += 2
            if search.isOverBudget { return }
            guard index.isLive(entry) else { continue }
            var seed = entry.target
            // The ids of exchanges, and so their order, differ between nodes.
            if case .exchange(let name) = entry.binding.destination { seed = Self.hash(name, &search) }
            rows.append((entry.binding.destination, Self.mix(seed), UInt64(entry.binding.weight ?? 0)))
        }
        rows.sort { $0.destination < $1.destination }
        destinations = rows.map(\.destination)
        shares = rows.map { ($0.seed, $0.weight) }
    }

    var count: Int { destinations.count }

    /// The bindings without those of the queues in `deleting`.
    func without(_ deleting: Set<QueueID>, _ search: inout BindingSearch) -> Self {
        if deleting.isEmpty { return self }
        search.steps += count
        let kept = destinations.indices.filter {
            if case .queue(let id) = destinations[$0] { !deleting.contains(id) } else { true }
        }
        var rest = self
        rest.destinations = kept.map { destinations[$0] }
        rest.shares = kept.map { shares[$0] }
        return rest
    }

    /// Finds the one destination for all `keys` together: their hash, modulo the number of bindings. A destination
    /// with several bindings gets several shares.
    func find(modulusOf keys: [ByteString], _ search: inout BindingSearch) {
        if destinations.isEmpty { return }
        search.steps += 2 + keys.count
        var hash = UInt64.zero
        for key in keys { hash = Self.mix(hash ^ Self.hash(key, &search)) }
        search.found.append(destinations[Int(hash % UInt64(count))])
    }

    /// Finds the one destination for `value`.
    ///
    /// This is weighted rendezvous hashing (Schindelhauer and Schomaker, "Weighted Distributed Hash Tables", 2005). It
    /// needs no stored ring, and a change of one binding moves only keys from or to that binding.
    func find(hashOf value: FieldValue, _ search: inout BindingSearch) {
        var writer = ByteWriter(capacity: 64)
        value.normalized.encode(into: &writer)
        if value.table != nil || value.array != nil { search.steps += writer.count / 2 }
        let hash = Self.hash(ByteString(writer.finish()), &search)
        search.steps += 2 * BindingSearch.lookUpSteps + count / 32
        var best: Int?
        var shortest = UInt64.max
        for (position, share) in shares.enumerated() where share.weight > 0 {
            let point = Self.mix(hash ^ share.seed)
            // 1 - x is below -log2(x). That rules out nearly all bindings without a logarithm or a division.
            let (bound, isHuge) = shortest.multipliedReportingOverflow(by: share.weight)
            if !isHuge, (~point >> 40) << 32 > bound { continue }
            let distance = (Self.negativeLogarithm(point) << 32) / share.weight
            guard distance < shortest else { continue }
            shortest = distance
            best = position
        }
        if let best { search.found.append(destinations[best]) }
    }

    /// FNV-1a.
    private static func hash(_ text: ByteString, _ search: inout BindingSearch) -> UInt64 {
        search.steps += text.count >> 6
        return text.withUnsafeBytes { $0.reduce(0xcbf2_9ce4_8422_2325) { ($0 ^ UInt64($1)) &* 0x100_0000_01b3 } }
    }

    /// The finalizer of SplitMix64.
    private static func mix(_ value: UInt64) -> UInt64 {
        var value = (value ^ value >> 30) &* 0xbf58_476d_1ce4_e5b9
        value = (value ^ value >> 27) &* 0x94d0_49bb_1331_11eb
        return value ^ value >> 31
    }

    /// Computes -log2(value / 2^64) with 24 bits after the point. Each squaring yields one bit.
    private static func negativeLogarithm(_ value: UInt64) -> UInt64 {
        var result = UInt64(value.leadingZeroBitCount + 1)
        var mantissa = (value << value.leadingZeroBitCount) >> 32
        for _ in 0..<24 {
            let square = (mantissa * mantissa) >> 31
            result = 2 * result - square >> 32
            mantissa = square >> (square >> 32)
        }
        return result
    }
}
