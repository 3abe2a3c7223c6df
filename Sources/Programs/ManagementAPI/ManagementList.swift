import HoldfastAdminCore
import HoldfastBytes
import HoldfastMonitoring
import HoldfastNamePatterns
import HoldfastNode
import HoldfastPorts
import HoldfastReports
import HoldfastSystemIO

/// Responds with a list, by RabbitMQ's parameters for filtering, sorting, paging and columns. It builds and sends one
/// batch of rows at a time, as fast as the client reads. Only sorting keeps something for each row in memory.
final class ManagementList {
    struct Item {
        let name: ByteString
        /// Node that builds the row from the key in `value`; nil if `value` is the row.
        var node: NodeID?
        let value: () -> any JSONConvertible
    }

    /// Items in their default order. An item that the caller must not see is nil, so that skipping it is a step, too.
    typealias Items = AnySequence<Item?>

    private static let batchSize = 200
    private static let maximumPageSize = 500
    private static let stepsPerName = 20_000

    private let api: ManagementAPI
    private let call: ManagementCall
    private var items: AnyIterator<Item?>
    /// Tests a name; returns nil if that takes too many steps.
    private var matches: (ByteString) -> Bool? = { _ in true }
    private var page: (number: Int, size: Int)?
    /// Paths of the requested fields; empty for all fields.
    private let columns: [[ByteString]]
    private var counts = (visible: 0, matching: 0, sent: 0)
    private var unsorted: [Item] = []
    private var sortKeys: [(number: Double, text: ByteString)] = []
    /// Path of the field to sort by; nil if `items` has the right order.
    private var sortPath: [ByteString]?

    init(_ api: ManagementAPI, _ call: ManagementCall, _ items: Items) throws(AdminError) {
        self.api = api
        self.call = call
        self.items = items.makeIterator()
        let path = { (text: ByteString) in text.split(separator: ".") }
        columns = call.query("columns")?.split(separator: ",").map(path) ?? []
        guard columns.count <= 100 else { throw .badRequest("there are more than 100 columns") }
        sortPath = call.sortField.map(path)
        // As in RabbitMQ, only a request for a page is filtered.
        guard let text = call.query("page") else { return }
        guard let number = Int32(text), number > 0, let size = Int(call.query("page_size") ?? "100"),
            (1...Self.maximumPageSize).contains(size)
        else { throw .badRequest("page must be positive, and page_size from 1 to \(Self.maximumPageSize)") }
        page = (Int(number), size)
        guard let name = call.query("name") else { return }
        let pattern: SearchPattern
        do {
            pattern = try SearchPattern((call.query("use_regex") == "true" ? "(?i)" : "(?i)\\Q") + name.description)
        } catch {
            throw .badRequest("invalid pattern in 'name': \(error)")
        }
        let searcher = SearchPattern.Searcher()
        matches = { name in
            var budget = Self.stepsPerName
            return searcher.search(for: pattern, in: name.bytes, budget: &budget)
        }
    }

    /// Responds with the first item alone, or with 404.
    func sendFirst() {
        collect { [self] batch, _ in
            fetch(batch.prefix(1)) { [self] rows in
                guard let row = rows.first, row != .null else { return call.fail(.objectNotFound) }
                api.compute(call.respond) { [columns] in Document(Self.select(columns, of: row)) }
            }
        }
    }

    func send() {
        collect { [self] batch, isLast in
            fetch(batch[...]) { [self] rows in
                guard let sortPath else { return write(rows.filter { $0 != .null }, isLast: isLast) }
                unsorted += batch
                sortKeys += rows.map { row in
                    let value = sortPath.reduce(row) { $0.member(named: $1) ?? .null }
                    if case .double(let number) = value { return (number, "") }
                    return (Double(value.int ?? (value.flag == true ? 1 : 0)), value.name?.prefix(255) ?? "")
                }
                if isLast { sort() } else { send() }
            }
        }
    }

    /// Takes the next batch of matching items. Unless they are still to be sorted, they are those of the page.
    private func collect(_ completion: @escaping ([Item], _ isLast: Bool) -> Void) {
        guard call.http?.reply.isConnected == true else { return }
        var batch = [Item]()
        var isLast = false
        var isTooCostly = false
        api.scans.run(while: { [self] in
            let next = items.next()
            isLast = next == nil
            guard case let item?? = next else { return !isLast }
            counts.visible += 1
            let isMatch = matches(item.name)
            isTooCostly = isMatch == nil
            guard isMatch == true else { return !isTooCostly }
            let isOnPage = page.map { counts.matching / $0.size + 1 == $0.number } ?? true
            if sortPath != nil || isOnPage { batch.append(item) }
            counts.matching += 1
            return batch.count < Self.batchSize
        }) { [self] in
            isTooCostly ? call.fail(.badRequest("the pattern takes too many steps")) : completion(batch, isLast)
        }
    }

    /// Builds one row for each item. It is null if the item was deleted meanwhile.
    private func fetch(_ batch: ArraySlice<Item>, _ completion: @escaping ([JSONValue]) -> Void) {
        var rows: [JSONValue] = []
        var nodes = Set(batch.compactMap(\.node))
        func askNextNode() {
            guard let node = nodes.popFirst() else { return completion(rows) }
            let positions = batch.indices.filter { batch[$0].node == node }
            let keys = positions.map { rows[$0] }
            let fill = { [call] (found: [JSONValue]?) in
                guard let found, found.count == keys.count else {
                    return call.fail(AdminError(503, "no-answer", "node \(node) did not respond; try again"))
                }
                for (position, row) in zip(positions, found) { rows[position] = row }
                askNextNode()
            }
            if node == api.localID { return api.rows(for: keys, fill) }
            api.ask([node], for: "rows", ["keys": keys], within: ManagementAPI.leaderTimeout) {
                fill($0[node]?.rows)
            }
        }
        api.scans.run(batch, { rows.append($0.value().jsonValue) }, then: askNextNode)
    }

    private func sort() {
        let keys = sortKeys
        let isReversed = call.query("sort_reverse") == "true"
        api.replica.compute({ keys.indices.sorted { keys[$0] < keys[$1] } }) { [self, unsorted] order in
            items = Items((isReversed ? order.reversed() : order).lazy.map { unsorted[$0] }).makeIterator()
            // The second pass counts the matching items again.
            counts = (counts.visible - counts.matching, 0, 0)
            sortPath = nil
            sortKeys = []
            send()
        }
    }

    private func write(_ rows: [JSONValue], isLast: Bool) {
        if rows.isEmpty, !isLast { return send() }
        let start = counts.sent > 0 ? (rows.isEmpty ? "" : ",") : page == nil ? "[" : "{\"items\":["
        counts.sent += rows.count
        var end = isLast ? "]" : ""
        if isLast, let page {
            let pages = (counts.matching + page.size - 1) / page.size
            guard page.number <= max(pages, 1) else { return call.fail(.badRequest("page_out_of_range")) }
            let summary: Document = [
                "filtered_count": counts.matching, "item_count": counts.sent, "page": page.number, "page_count": pages,
                "page_size": page.size, "total_count": counts.visible,
            ]
            end += "," + summary.jsonValue.encoded.dropFirst()
        }
        api.replica.compute({ [columns, end] in
            HTTPResponse.json(start + rows.map { Self.select(columns, of: $0).encoded }.joined(separator: ",") + end)
        }) { [self] response in
            if isLast || call.http?.request.method == "HEAD" { return call.respond(response) }
            var part = response
            part.headers = ManagementAPI.headers
            call.http?.reply.send(part: part, then: send)
        }
    }

    private static func select(_ columns: [[ByteString]], of value: JSONValue) -> JSONValue {
        guard !columns.isEmpty, !columns.contains([]), case .object(let members) = value else { return value }
        return .object(
            members.compactMap { name, member in
                let inner = columns.filter { $0[0] == name }.map { Array($0.dropFirst()) }
                return inner.isEmpty ? nil : (name, select(inner, of: member))
            })
    }
}

extension ManagementAPI {
    typealias Item = ManagementList.Item
    typealias Items = ManagementList.Items

    /// Responds with a list of the items; if `isSingle`, with the only one.
    func list(_ call: ManagementCall, isSingle: Bool = false, _ items: Items) throws(AdminError) {
        let list = try ManagementList(self, call, items)
        if isSingle { list.sendFirst() } else { list.send() }
    }
}

extension Sequence {
    /// Converts the elements lazily. `item` returns nil to leave one out.
    func listItems(_ item: @escaping (Element) -> ManagementList.Item?) -> ManagementList.Items {
        ManagementList.Items(lazy.map(item))
    }
}
