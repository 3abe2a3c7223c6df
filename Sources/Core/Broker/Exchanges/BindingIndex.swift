import HoldfastBytes
import HoldfastRecords

/// Bindings, sorted by their exchanges and by their destinations. A change takes logarithmic time.
///
/// Removing a queue or an exchange disables all its bindings at once. `sweep` later frees their memory, a few at a
/// time. Nodes may differ in how far they have swept, but no result depends on that.
package struct BindingIndex: Sendable {
    /// Id of a binding's source or destination: a `QueueID`, or an exchange id from `firstExchange` on. Exchange ids
    /// may differ between nodes. No id is used twice.
    typealias Endpoint = UInt64

    /// Sorted hashes of conditions. A binding can match a message only if `MessageHeaders.hashes` has all the hashes of
    /// one of its anchors.
    typealias Anchor = [UInt64]

    final class Entry: Sendable {
        let source: Endpoint
        let target: Endpoint
        let exchange: QueueName
        let isAutoDelete: Bool
        let binding: Binding
        /// Keys under which this entry is listed in `byHeader`.
        let anchors: [Anchor]
        /// Serial number, in order of creation.
        let number: UInt64
        let payer: ByteString

        init(
            _ exchange: ExchangeDeclaration, _ binding: Binding, from source: Endpoint, to target: Endpoint,
            anchors: [Anchor], number: UInt64, payer: ByteString
        ) {
            self.source = source
            self.target = target
            self.binding = binding
            self.exchange = exchange.name
            isAutoDelete = exchange.isAutoDelete
            self.anchors = anchors
            self.number = number
            self.payer = payer
        }
    }

    private static let firstExchange: Endpoint = 1 << 62
    /// Maximum number of hashes for one binding. A binding with `x-match: any` and more conditions than this is tested
    /// against every message.
    private static let maximumAnchors = 8

    /// All bindings, sorted by source, key, target and arguments.
    private(set) var bySource = ChunkedArray<Entry>()
    /// All bindings, sorted by target, source and serial number.
    private var byTarget = ChunkedArray<Entry>()
    /// Bindings of headers exchanges, sorted by source, anchor and serial number.
    private(set) var byHeader = ChunkedArray<(anchor: Anchor, entry: Entry)>()
    private(set) var endpointOfExchange: [QueueName: Endpoint] = [:]
    private var lastNumber: UInt64 = 0
    /// Removed queues and exchanges whose bindings `sweep` has not freed yet.
    private var removedEndpoints: Set<Endpoint> = []
    /// The elements of `removedEndpoints`, in the order of their removal.
    private var unswept = Deque<Endpoint>()
    /// Memory of the bindings and exchanges, in bytes.
    var usage = Tally<Principal>()

    /// Number of bindings, including removed ones that `sweep` has not freed yet.
    package var count: Int { bySource.count }
    package var needsSweep: Bool { !unswept.isEmpty }

    func isLive(_ entry: Entry) -> Bool {
        unswept.isEmpty || !removedEndpoints.contains(entry.source) && !removedEndpoints.contains(entry.target)
    }

    // MARK: Reading

    package func contains(_ binding: Binding, from exchange: QueueName) -> Bool { find(binding, from: exchange) != nil }

    package func hasBindings(from exchange: QueueName) -> Bool { entries(from: exchange).contains(where: isLive) }

    /// All bindings of an exchange, sorted. The order is the same on all nodes.
    func bindings(from exchange: QueueName) -> [Binding] {
        entries(from: exchange).filter(isLive).map(\.binding).sorted()
    }

    /// One page of bindings with their exchanges, and the number of bindings on all pages.
    package typealias Page = (rows: [(exchange: QueueName, binding: Binding)], total: Int)

    /// Returns the bindings at the positions `rows`. Their order stays the same from page to page.
    package func bindings(from exchange: QueueName, rows: Range<Int>) -> Page { page(entries(from: exchange), rows) }
    package func bindings(to queue: QueueID, rows: Range<Int>) -> Page { page(entries(to: queue), rows) }

    /// Snapshot of some bindings, for a scan over several turns. A removed binding that is not swept yet is nil.
    package typealias Scan = AnySequence<(exchange: QueueName, binding: Binding)?>

    /// Scans the bindings of one exchange; for nil, of all exchanges.
    package func scan(from exchange: QueueName?) -> Scan { scan(exchange.map(entries) ?? bySource[...]) }

    package func scan(to destination: Binding.Destination, near name: QueueName) -> Scan {
        scan(entries(to: endpoint(of: destination, near: name) ?? .max))
    }

    private func scan(_ entries: Slice<ChunkedArray<Entry>>) -> Scan {
        Scan(entries.lazy.map { isLive($0) ? ($0.exchange, $0.binding) : nil })
    }

    private func page(_ entries: Slice<ChunkedArray<Entry>>, _ rows: Range<Int>) -> Page {
        var page: Page = ([], 0)
        for entry in entries where isLive(entry) {
            if rows.contains(page.total) { page.rows.append((entry.exchange, entry.binding)) }
            page.total += 1
        }
        return page
    }

    /// Returns the auto-delete exchanges with a binding to `destination`, sorted. `name` only selects the virtual host.
    package func autoDeleteSources(of destination: Binding.Destination, near name: QueueName) -> [QueueName] {
        guard let target = endpoint(of: destination, near: name) else { return [] }
        var names = [QueueName]()
        var last = Endpoint(0)
        for entry in entries(to: target) where entry.isAutoDelete && entry.source != last && isLive(entry) {
            names.append(entry.exchange)
            last = entry.source
        }
        return names.sorted()
    }

    private func entries(from exchange: QueueName) -> Slice<ChunkedArray<Entry>> {
        entries(from: endpointOfExchange[exchange] ?? .max)
    }

    func entries(from source: Endpoint) -> Slice<ChunkedArray<Entry>> {
        bySource[bySource.lowerBound { $0.source < source }..<bySource.lowerBound { $0.source <= source }]
    }

    private func entries(to target: Endpoint) -> Slice<ChunkedArray<Entry>> {
        byTarget[byTarget.lowerBound { $0.target < target }..<byTarget.lowerBound { $0.target <= target }]
    }

    private func endpoint(of destination: Binding.Destination, near name: QueueName) -> Endpoint? {
        switch destination {
        case .queue(let id): id
        case .exchange(let exchange): endpointOfExchange[name.sibling(exchange)]
        }
    }

    private func find(_ binding: Binding, from exchange: QueueName) -> Entry? {
        guard let source = endpointOfExchange[exchange], let target = endpoint(of: binding.destination, near: exchange),
            let entry = bySource.element(at: position(of: binding, from: source, to: target)),
            entry.source == source, entry.target == target, entry.binding == binding, isLive(entry)
        else { return nil }
        return entry
    }

    private func position(of binding: Binding, from source: Endpoint, to target: Endpoint) -> ChunkedArray<Entry>.Index
    {
        bySource.lowerBound { entry in
            if entry.source != source { return entry.source < source }
            let order = entry.binding.key.compare(binding.key)
            if order != 0 { return order < 0 }
            return entry.target != target ? entry.target < target : entry.binding.packed < binding.packed
        }
    }

    private func positionByTarget(of entry: Entry) -> ChunkedArray<Entry>.Index {
        byTarget.lowerBound { ($0.target, $0.source, $0.number) < (entry.target, entry.source, entry.number) }
    }

    func position(
        of anchor: Anchor, from source: Endpoint, number: UInt64 = 0
    ) -> ChunkedArray<(anchor: Anchor, entry: Entry)>.Index {
        byHeader.lowerBound {
            if $0.entry.source != source { return $0.entry.source < source }
            return $0.anchor == anchor ? $0.entry.number < number : $0.anchor.lexicographicallyPrecedes(anchor)
        }
    }

    // MARK: Changing

    /// Adds a binding, unless the exchange already has it. Its memory is charged to the user `payer`.
    mutating func insert(_ binding: Binding, from exchange: ExchangeDeclaration, payer: ByteString) {
        if contains(binding, from: exchange.name) { return }
        let source = register(exchange.name)
        let target =
            switch binding.destination {
            case .queue(let id): id
            case .exchange(let name): register(exchange.name.sibling(name))
            }
        let anchors = exchange.routingType == .headers ? anchors(for: HeadersRule(binding.arguments)) : []
        lastNumber += 1
        let entry = Entry(
            exchange, binding, from: source, to: target, anchors: anchors, number: lastNumber, payer: payer)
        bySource.insert(entry, at: position(of: binding, from: source, to: target))
        byTarget.insert(entry, at: positionByTarget(of: entry))
        for anchor in anchors {
            byHeader.insert((anchor, entry), at: position(of: anchor, from: source, number: lastNumber))
        }
        usage.add(binding.memoryBytes, to: Principal(declaredBy: payer))
    }

    private mutating func register(_ exchange: QueueName) -> Endpoint {
        if let known = endpointOfExchange[exchange] { return known }
        lastNumber += 1
        endpointOfExchange[exchange] = Self.firstExchange + lastNumber
        return Self.firstExchange + lastNumber
    }

    /// With `x-match: all`, one anchor has the conditions. With `any`, each condition is an anchor.
    private func anchors(for rule: HeadersRule) -> [Anchor] {
        var hashes: [UInt64] = []
        for hash in rule.conditions.map({ HeadersRule.hash($0.name, $0.value) }).sorted() where hash != hashes.last {
            hashes.append(hash)
        }
        if rule.needsAll { return [Array(hashes.prefix(Self.maximumAnchors))] }
        return hashes.count > Self.maximumAnchors ? [[]] : hashes.map { [$0] }
    }

    /// Removes a binding. Returns false if there is no such binding.
    @discardableResult mutating func remove(_ binding: Binding, from exchange: QueueName) -> Bool {
        guard let entry = find(binding, from: exchange) else { return false }
        remove(entry)
        return true
    }

    private mutating func remove(_ entry: Entry) {
        bySource.remove(at: position(of: entry.binding, from: entry.source, to: entry.target))
        byTarget.remove(at: positionByTarget(of: entry))
        for anchor in entry.anchors {
            byHeader.remove(at: position(of: anchor, from: entry.source, number: entry.number))
        }
        usage.add(-entry.binding.memoryBytes, to: Principal(declaredBy: entry.payer))
    }

    /// Removes all bindings from and to an exchange.
    mutating func remove(exchange: QueueName) {
        if let endpoint = endpointOfExchange.removeValue(forKey: exchange) { remove(endpoint: endpoint) }
    }

    /// Removes all bindings to a queue.
    mutating func remove(queue: QueueID) { remove(endpoint: queue) }

    private mutating func remove(endpoint: Endpoint) {
        guard firstEntry(of: endpoint) != nil, removedEndpoints.insert(endpoint).inserted else { return }
        unswept.append(endpoint)
    }

    private func firstEntry(of endpoint: Endpoint) -> Entry? {
        if let entry = byTarget.element(at: byTarget.lowerBound { $0.target < endpoint }), entry.target == endpoint {
            return entry
        }
        guard endpoint >= Self.firstExchange else { return nil }
        return bySource.element(at: bySource.lowerBound { $0.source < endpoint }).flatMap {
            $0.source == endpoint ? $0 : nil
        }
    }

    /// Frees removed bindings until fewer than `limit` bindings are left. Returns false if at least `limit` bindings
    /// are live. So the result is the same on all nodes, however far they have swept.
    mutating func makeRoom(limit: Int) -> Bool {
        while count >= limit, needsSweep { sweep(limit: 1) }
        return count < limit
    }

    /// Frees about `limit` bindings of removed queues and exchanges. Each takes a few microseconds.
    mutating func sweep(limit: Int) {
        var left = limit
        while left > 0, let endpoint = unswept.first {
            guard let entry = firstEntry(of: endpoint) else {
                removedEndpoints.remove(unswept.removeFirst())
                left -= 1
                continue
            }
            remove(entry)
            left -= 1 + entry.anchors.count / 2
        }
    }
}
