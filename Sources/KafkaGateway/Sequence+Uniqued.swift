extension Sequence {
    /// First element with each key, in the original order. A request that repeats a name gets only one result for it.
    func uniqued<Key: Hashable>(by key: (Element) -> Key) -> [Element] {
        var seen: Set<Key> = []
        return filter { seen.insert(key($0)).inserted }
    }
}
