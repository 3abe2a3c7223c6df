import HoldfastAccess
import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastNode
import HoldfastRocketMQWire

/// A table with at most one row for each topic. Recent clients ask for it in pages, older ones as a whole.
///
/// A client asks with the number of rows that it has, and with the `dataVersion` of its first page. It starts again if
/// a page has another version. Here the version names one listing of a connection, and the connection remembers the
/// name at which the next page begins. So a user who keeps creating topics cannot make a listing start again.
struct PagedList {
    typealias Row = (ByteString, JSONValue)

    /// The unfinished listings of a connection.
    struct Cursors {
        fileprivate static let maximumCount = 8

        fileprivate var lastVersion: Int64 = 0
        /// The least recently used one comes first.
        fileprivate var all: [(version: Int64, position: Int, nextName: ByteString)] = []
    }

    let table: ByteString
    let positionField: StaticString
    let sizeField: StaticString
    let totalField: StaticString

    /// Responds with the page that the request names, or with all rows. `row` returns nil to leave a topic out.
    func serve(
        _ request: Request, in queue: AdminQueue, row: @escaping (UInt32, AdminJob) -> Row?
    ) throws(RocketMQError) {
        let fields = request.command.fields
        guard let position: Int32 = try fields.optional(positionField), let size: Int32 = try fields.optional(sizeField)
        else {
            return try queue.run(request) { job in
                let advice = "use a recent RocketMQ client, which asks for pages, or the admin API"
                job.respond(table, isTable: true, from: job.permissions.view.topicNumbers, advice: advice) {
                    row($0, job)
                }
            }
        }
        var version: Int64?
        if let text = fields["dataVersion"], !text.isEmpty { version = try JSONValue(body: text)["counter"]?.int }
        guard size > 0, position == 0 || (position > 0 && version != nil) else {
            throw RocketMQError(
                .systemError, "\(sizeField) must be positive, and \(positionField) must be 0 or follow a page")
        }
        try queue.run(request) { [version] job in
            page(at: Int(position), size: min(Int(size), AdminJob.maximumRows), version: version, job, row: row)
        }
    }

    private func page(
        at position: Int, size: Int, version known: Int64?, _ job: AdminJob, row: @escaping (UInt32, AdminJob) -> Row?
    ) {
        let session = job.responder.session
        // Skip the client's version: if its cursor is gone, an empty page with a different version makes it restart.
        session.listings.lastVersion += session.listings.lastVersion + 1 == known ? 2 : 1
        var start: ByteString = ""
        if position > 0 {
            guard let found = session.listings.all.firstIndex(where: { $0.version == known && $0.position == position })
            else { return respond([], at: position, hasMore: true, version: session.listings.lastVersion, job) }
            start = session.listings.all.remove(at: found).nextName
        }
        let version = known ?? session.listings.lastVersion
        var rest = job.permissions.view.topicNumbers(from: start)
        var rows = [Row]()
        var nextName: ByteString?
        session.link.hub.scans.run(for: session.link) {
            guard let number = rest.popFirst() else { return false }
            guard let next = row(number, job) else { return true }
            if rows.count < size {
                rows.append(next)
            } else {
                nextName = job.permissions.view.describe(topic: number)?.name
            }
            return nextName == nil
        } then: { isComplete in
            guard isComplete else { return job.fail(.unavailable("the connection is closed")) }
            if let nextName {
                if session.listings.all.count == Cursors.maximumCount { session.listings.all.removeFirst() }
                session.listings.all.append((version, position + rows.count, nextName))
            }
            respond(rows, at: position, hasMore: nextName != nil, version: version, job)
        }
    }

    private func respond(_ rows: [Row], at position: Int, hasMore: Bool, version: Int64, _ job: AdminJob) {
        // The total only tells a client whether to go on. Java's client stops one row before it.
        let fields: HeaderFields = [totalField: position + rows.count + (hasMore ? 2 : 0)]
        // Java's client takes its own clock for a missing timestamp, so each page would have another version.
        let dataVersion = JSONValue.object([
            ("counter", .integer(version)), ("stateVersion", .integer(0)), ("timestamp", .integer(0)),
        ])
        job.responder.session.link.replica.compute({ [table] in
            JSONValue.object([("dataVersion", dataVersion), (table, .object(rows))]).body
        }) { job.respond(fields: fields, body: $0) }
    }
}
