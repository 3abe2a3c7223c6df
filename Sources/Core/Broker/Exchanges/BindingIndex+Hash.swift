import HoldfastBytes
import HoldfastRecords

extension Binding {
    /// Share of the binding in an exchange of the type `consistentHash`; nil if its key is no valid weight.
    var weight: UInt32? { key.count > 15 ? nil : UInt32(key).flatMap { $0 > 0 ? $0 : nil } }
}

/// Never change these hashes: leaders of different builds must choose the same queue.
extension BindingIndex {
    /// Finds the one destination for all `keys` together: their hash, modulo the number of bindings. A destination
    /// with several bindings gets several shares. The queues in `deleting` are left out.
    func find(
        modulusOf keys: [ByteString], from source: Endpoint, deleting: Set<QueueID>, _ search: inout BindingSearch
    ) {
        var destinations: [Binding.Destination] = []
        search.steps += 2 * BindingSearch.lookUpSteps + keys.count
        for entry in entries(from: source) {
            search.steps += 4
            if search.isOverBudget { return }
            if isLive(entry), !deleting.contains(entry.target) { destinations.append(entry.binding.destination) }
        }
        if destinations.isEmpty { return }
        // The order of the index depends on binding keys, and on ids that differ between nodes.
        destinations.sort()
        var hash = UInt64.zero
        for key in keys { hash = Self.mix(hash ^ Self.hash(key, &search)) }
        search.found.append(destinations[Int(hash % UInt64(destinations.count))])
    }

    /// Finds the one destination for `value`. The queues in `deleting` are left out.
    ///
    /// This is weighted rendezvous hashing (Schindelhauer and Schomaker, "Weighted Distributed Hash Tables", 2005). It
    /// needs no stored ring, and a change of one binding moves only keys from or to that binding.
    func find(hashOf value: FieldValue, from source: Endpoint, deleting: Set<QueueID>, _ search: inout BindingSearch) {
        var writer = ByteWriter(capacity: 64)
        value.normalized.encode(into: &writer)
        if value.table != nil || value.array != nil { search.steps += writer.count / 2 }
        let hash = Self.hash(ByteString(writer.finish()), &search)
        var best: (distance: UInt64, destination: Binding.Destination)?
        search.steps += 2 * BindingSearch.lookUpSteps
        for entry in entries(from: source) {
            search.steps += 2
            if search.isOverBudget { return }
            guard isLive(entry), !deleting.contains(entry.target), let weight = entry.binding.weight else { continue }
            let destination = entry.binding.destination
            var seed = entry.target
            // The ids of exchanges, and so their order, differ between nodes.
            if case .exchange(let name) = destination { seed = Self.hash(name, &search) }
            let distance = (Self.negativeLogarithm(Self.mix(hash ^ Self.mix(seed))) << 32) / UInt64(weight)
            if best.map({ (distance, destination) < $0 }) ?? true { best = (distance, destination) }
        }
        if let best { search.found.append(best.destination) }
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
