import HoldfastAdminCore
import HoldfastBytes
import HoldfastNode

/// Range of rows that a caller asks for, by the parameters `start` and `limit`.
package struct Paging {
    private let start: Int
    private let limit: Int

    package init(_ parameters: inout Parameters) throws(AdminError) {
        start = try parameters.integer("start") ?? 0
        limit = try parameters.integer("limit", in: 1...1000) ?? 100
    }

    package func rows(of count: Int) -> Range<Int> { (0..<count).dropFirst(start).prefix(limit) }
}

/// Text that a name must contain. The case of ASCII letters is ignored.
package struct NameSearch {
    package let text: ByteString

    package init(_ parameters: inout Parameters) throws(AdminError) {
        text = try parameters.text("search")?.lowercased() ?? ""
    }

    /// Whether `name` contains the search text in its first 1024 bytes. An empty text matches without evaluating
    /// `name`.
    package func matches(_ name: @autoclosure () -> ByteString) -> Bool {
        text.isEmpty || name().prefix(1024).lowercased().withUnsafeBytes { $0.contains(bytes: text.bytes) }
    }
}

extension AdminHandler {
    /// Sorts a list of `count` items and builds one page of it, spread over several event loop turns.
    /// - `weigh` returns an item's sort key, or nil to leave the item out. Larger keys come first; ties keep their
    ///   order.
    /// - `row` returns an item's row, or nil if the item was deleted meanwhile.
    package func makePage<Row>(
        _ count: Int, _ paging: Paging, weigh: @escaping (Int) -> Int64?, row: @escaping (Int) -> Row?,
        then completion: @escaping (_ total: Int, _ rows: [Row]) -> Void
    ) {
        var items: [(position: Int, weight: Int64)] = []
        scans.run(0..<count) { position in
            if let weight = weigh(position) { items.append((position, weight)) }
        } then: { [self] in
            let all = items
            let wanted = paging.rows(of: items.count)
            replica.compute({ all.sorted { $0.weight > $1.weight }[wanted].map { $0.position } }) { [self] positions in
                var rows: [Row] = []
                scans.run(positions) { position in
                    if let made = row(position) { rows.append(made) }
                } then: {
                    completion(all.count, rows)
                }
            }
        }
    }
}
