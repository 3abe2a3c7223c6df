import HoldfastBytes
import HoldfastRecords

/// Destinations that a search has found, and its cost in steps. A step is about a tenth of a microsecond.
struct BindingSearch {
    /// Cost of one binary search, in steps.
    static let lookUpSteps = 8

    var found: [Binding.Destination] = []
    var steps = 0
    let maximumSteps: Int

    /// Whether the search has exceeded `maximumSteps`. `found` is then incomplete.
    var isOverBudget: Bool { steps > maximumSteps }
}

/// Finds the bindings that match a message. The cost grows with the number of matches, not with that of all bindings.
extension BindingIndex {
    func findAll(from source: Endpoint, _ search: inout BindingSearch) {
        collect(from: bySource.lowerBound { $0.source < source }, &search) { $0.source == source }
    }

    func find(key: ByteString, from source: Endpoint, _ search: inout BindingSearch) {
        collect(from: position(ofKey: key, from: source), &search) { $0.source == source && $0.binding.key == key }
    }

    private func position(ofKey key: ByteString, from source: Endpoint) -> ChunkedArray<Entry>.Index {
        bySource.lowerBound { $0.source != source ? $0.source < source : $0.binding.key < key }
    }

    private func collect(
        from start: ChunkedArray<Entry>.Index, _ search: inout BindingSearch, while matches: (Entry) -> Bool
    ) {
        search.steps += BindingSearch.lookUpSteps
        var position = start
        while !search.isOverBudget, let entry = bySource.element(at: position), matches(entry) {
            search.steps += 1
            if isLive(entry) { search.found.append(entry.binding.destination) }
            position = bySource.index(after: position)
        }
    }

    /// Finds the bindings of a topic exchange that match `key`. In a pattern, "*" stands for one word of the routing
    /// key, and "#" for any number of words.
    ///
    /// The sorted patterns serve as a trie. Each pattern prefix is visited once, together with every count of the key's
    /// words that the prefix can match. So patterns with many "#" do not take exponential time.
    func find(topic key: ByteString, from source: Endpoint, _ search: inout BindingSearch) {
        let words = key.isEmpty ? [] : key.split(separator: ".", omittingEmptySubsequences: false)
        if words.isEmpty { find(key: key, from: source, &search) }
        var waiting: [(prefix: [UInt8], counts: [Int])] = [([], [0])]
        while !search.isOverBudget, let (prefix, counts) = waiting.popLast() {
            search.steps += counts.count * (1 + counts.count / 16)
            for (word, reached) in Self.continuations(of: counts, in: words) {
                var bytes = prefix
                word.withUnsafeBytes { bytes.append(contentsOf: $0) }
                // The empty pattern has zero words, so it must not match a key word that is empty.
                if reached.last == words.count, !bytes.isEmpty { find(key: ByteString(bytes), from: source, &search) }
                bytes.append(UInt8(ascii: "."))
                let pattern = ByteString(bytes)
                search.steps += BindingSearch.lookUpSteps
                guard let next = bySource.element(at: position(ofKey: pattern, from: source)), next.source == source,
                    next.binding.key.hasPrefix(pattern)
                else { continue }
                waiting.append((bytes, reached))
            }
        }
    }

    /// Returns the words that can extend a pattern prefix. `counts` lists how many of the key's `words` the prefix can
    /// match. Each result has the same list for the extended prefix. All these lists are ascending.
    private static func continuations(
        of counts: [Int], in words: [ByteString]
    ) -> [(word: ByteString, counts: [Int])] {
        let open = counts.filter { $0 < words.count }
        var result: [(word: ByteString, counts: [Int])] = [("#", Array(counts[0]...words.count))]
        if open.isEmpty { return result }
        result.append(("*", open.map { $0 + 1 }))
        for count in open {
            guard let position = result.firstIndex(where: { $0.word == words[count] }) else {
                result.append((words[count], [count + 1]))
                continue
            }
            // The first two results are the wildcards, which already match a literal "#" or "*" in the routing key.
            if position > 1 { result[position].counts.append(count + 1) }
        }
        return result
    }

    /// Finds the bindings of a headers exchange that match `headers`. The sorted anchors serve as a trie. At a hash
    /// that the message lacks, the search skips ahead. Only the bindings with a matching anchor are decoded and tested.
    func find(headers: MessageHeaders, from source: Endpoint, _ search: inout BindingSearch) {
        var tried: Set<UInt64> = []
        var position = position(of: [], from: source)
        while !search.isOverBudget, let (anchor, entry) = byHeader.element(at: position), entry.source == source {
            search.steps += BindingSearch.lookUpSteps + anchor.count
            if let missing = anchor.firstIndex(where: { headers.firstHash(from: $0) != $0 }) {
                guard let next = headers.firstAnchor(after: anchor[...missing]) else { return }
                position = self.position(of: next, from: source)
                continue
            }
            position = byHeader.index(after: position)
            guard isLive(entry), entry.anchors.count == 1 || tried.insert(entry.number).inserted else { continue }
            let rule = HeadersRule(entry.binding.arguments)
            search.steps += 3 * rule.conditions.count + entry.binding.packed.byteCount / 8
            if rule.matches(headers) { search.found.append(entry.binding.destination) }
        }
    }
}
