/// Accepted connections whose other side has not proved the cluster key yet. For the event-loop thread only.
///
/// Above the limit, the host with the most connections loses its oldest one. Refusing the newest one instead would let
/// silent strangers lock the real nodes out.
struct UnprovenConnections {
    private struct Entry {
        let id: UInt64
        let host: String
        let close: (_ reason: String) -> Void
    }

    private let limit: Int
    /// Connections, oldest first.
    private var entries: [Entry] = []
    private var countByHost: [String: Int] = [:]

    init(limit: Int) { self.limit = limit }

    /// Adds a connection from `address` ("host:port"). `close` must not call this object before it returns.
    mutating func add(_ id: UInt64, from address: String, close: @escaping (_ reason: String) -> Void) {
        let host = withoutPort(address)
        entries.append(Entry(id: id, host: host, close: close))
        countByHost[host, default: 0] += 1
        guard entries.count > limit, let most = countByHost.values.max(),
            let oldest = entries.first(where: { countByHost[$0.host] == most })
        else { return }
        remove(oldest.id)
        oldest.close("more than \(limit) connections have not completed the handshake")
    }

    mutating func remove(_ id: UInt64) {
        guard let place = entries.firstIndex(where: { $0.id == id }) else { return }
        let host = entries.remove(at: place).host
        countByHost[host, default: 0] -= 1
        if countByHost[host] == 0 { countByHost[host] = nil }
    }

    func closeAll(_ reason: String) {
        for entry in entries { entry.close(reason) }
    }
}
