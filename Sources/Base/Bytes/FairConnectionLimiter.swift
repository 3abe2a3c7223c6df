/// Limits the size of a set of connections, such as those whose clients have not logged in yet.
///
/// Above the limit, the host with the most connections loses its oldest connection. If new connections were refused
/// instead, one host with idle connections could lock out all other hosts.
package struct FairConnectionLimiter<Item> {
    package var limit: Int
    private var entries: [UInt64: (host: String, item: Item)] = [:]
    private var idsByHost: [String: Set<UInt64>] = [:]

    package init(limit: Int) { self.limit = limit }

    /// Items for which `isWanted` is true, oldest first.
    package func items(where isWanted: (Item) -> Bool = { _ in true }) -> [Item] {
        entries.filter { isWanted($0.value.item) }.sorted { $0.key < $1.key }.map { $0.value.item }
    }

    /// Adds an item; newer items must have higher ids. Returns the evicted item, if any, which the caller must close.
    package mutating func add(_ item: Item, id: UInt64, host: String) -> Item? {
        remove(id)
        entries[id] = (host, item)
        idsByHost[host, default: []].insert(id)
        guard entries.count > limit, let most = idsByHost.values.lazy.map(\.count).max() else { return nil }
        let oldest = idsByHost.values.filter { $0.count == most }.compactMap { $0.min() }.min()
        return oldest.flatMap { remove($0) }
    }

    @discardableResult package mutating func remove(_ id: UInt64) -> Item? {
        guard let (host, item) = entries.removeValue(forKey: id) else { return nil }
        idsByHost[host]?.remove(id)
        if idsByHost[host]?.isEmpty == true { idsByHost[host] = nil }
        return item
    }
}
