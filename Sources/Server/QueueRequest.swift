import HoldfastBroker
import HoldfastBytes
import HoldfastNode
import HoldfastQueues
import HoldfastRecords

/// Request of the admin port about queues or exchanges. The parameters are the members of a JSON object; those of a
/// GET request come from its query. `vhost` is "/" unless it is given.
enum QueueRequest {
    /// `host` is nil for all virtual hosts. `from` is the topic name of the first queue to list.
    case listQueues(host: ByteString?, from: String, limit: Int)
    /// `rows` are the positions of the bindings or the exchanges that are wanted.
    case describeQueue(QueueName, rows: Range<Int>)
    case declareQueue(QueueDeclaration)
    case purge(QueueName)
    case deleteQueue(QueueName, ifUnused: Bool, ifEmpty: Bool)
    case redrive(QueueName, limit: Int)
    case resumeExpiry
    case listExchanges(host: ByteString, rows: Range<Int>)
    case describeExchange(QueueName, rows: Range<Int>)
    case declareExchange(ExchangeDeclaration)
    case deleteExchange(QueueName, ifUnused: Bool)
    case bind(BindingRequest)
    case unbind(BindingRequest)

    /// Most rows that one request lists, and most messages that it moves.
    static let maximumLimit = 1000

    static func handles(_ path: String) -> Bool { path.hasPrefix("/queue/") || path.hasPrefix("/exchange/") }

    /// Whether `path` takes GET. All other paths change the cluster, and take POST.
    static func isRead(_ path: String) -> Bool { path.hasSuffix("/list") || path.hasSuffix("/describe") }

    init(path: String, body: ByteSlice) throws(AdminProblem) {
        var given = try Parameters(body)
        switch path {
        case "/queue/list":
            self = .listQueues(
                host: try given.shortString("vhost"), from: try given.text("from", most: 2000)?.description ?? "",
                limit: try given.limit())
        case "/queue/describe": self = .describeQueue(try given.name(), rows: try given.rows())
        case "/queue/declare":
            let name = try given.name()
            guard !name.name.hasPrefix("amq.") else { throw .badRequest("names that begin with 'amq.' are reserved") }
            self = .declareQueue(
                QueueDeclaration(name: name, isDurable: true, isAutoDelete: false, arguments: try given.arguments()))
        case "/queue/purge": self = .purge(try given.name())
        case "/queue/delete":
            self = .deleteQueue(
                try given.name(), ifUnused: try given.flag("ifUnused"), ifEmpty: try given.flag("ifEmpty"))
        case "/queue/redrive": self = .redrive(try given.name(), limit: try given.limit())
        case "/queue/resume-expiry": self = .resumeExpiry
        case "/exchange/list":
            self = .listExchanges(host: try given.shortString("vhost") ?? "/", rows: try given.rows())
        case "/exchange/describe": self = .describeExchange(try given.name(), rows: try given.rows())
        case "/exchange/declare":
            self = .declareExchange(ExchangeDeclaration(
                name: try given.name(), type: try given.type(), isDurable: true, isAutoDelete: false,
                isInternal: try given.flag("internal"), arguments: try given.arguments()))
        case "/exchange/delete": self = .deleteExchange(try given.name(), ifUnused: try given.flag("ifUnused"))
        case "/exchange/bind": self = .bind(try given.binding())
        case "/exchange/unbind": self = .unbind(try given.binding())
        default: throw AdminProblem(404, "not-found", "there is no \(path)")
        }
        try given.finish()
    }
}

extension Parameters {
    mutating func name() throws(AdminProblem) -> QueueName {
        guard let name = try shortString("name"), !name.isEmpty else { throw .badRequest("'name' is missing") }
        return QueueName(host: try shortString("vhost") ?? "/", name: name)
    }

    fileprivate mutating func limit() throws(AdminProblem) -> Int {
        try integer("limit", in: 1...QueueRequest.maximumLimit) ?? QueueRequest.maximumLimit
    }

    fileprivate mutating func rows() throws(AdminProblem) -> Range<Int> {
        let start = try integer("start", in: 0...Int(Int32.max)) ?? 0
        return start..<start + (try limit())
    }

    fileprivate mutating func type() throws(AdminProblem) -> ExchangeType {
        let name = try text("type")?.description
        guard let type = ExchangeType.allCases.first(where: { $0.name == name }) else {
            throw .badRequest("'type' is not one of \(ExchangeType.allCases.map(\.name).joined(separator: ", "))")
        }
        return type
    }

    fileprivate mutating func arguments() throws(AdminProblem) -> FieldTable {
        guard case .object(let members) = take("arguments") ?? .object([]) else {
            throw .badRequest("'arguments' is not a JSON object")
        }
        var table = FieldTable()
        for (name, value) in members {
            let field = ByteString(escaped: name)
            guard field.count <= 255 else { throw .badRequest("the name of an argument has more than 255 bytes") }
            switch value {
            case .bool(let flag): table[field] = .bool(flag)
            case .integer(let number): table[field] = .int64(number)
            case .string(let text): table[field] = .text(ByteString(escaped: text))
            default: throw .badRequest("argument '\(name)' is not a text, a whole number, true or false")
            }
        }
        return table
    }

    fileprivate mutating func binding() throws(AdminProblem) -> BindingRequest {
        let (source, queue, exchange) = (try name(), try shortString("queue"), try shortString("exchange"))
        guard let destination = queue ?? exchange, queue == nil || exchange == nil else {
            throw .badRequest("a binding leads to either 'queue' or 'exchange'")
        }
        return BindingRequest(
            source: source, target: queue == nil ? .exchange : .queue, destination: destination,
            key: try shortString("key") ?? "", arguments: try arguments())
    }
}
