import HoldfastBytes
import HoldfastClient
import HoldfastKafkaWire
import HoldfastReports
import HoldfastSystemIO

/// Finds the ports that a command needs from the addresses that the user has named.
///
/// Every port tells the id of its cluster before any login. So a port of another cluster gets no secret and no change.
struct Discovery: Sendable {
    struct Found {
        let ports: [NodePort]
        /// Id of the cluster; nil if no port was asked, or none has told it.
        var cluster: String?
    }

    private struct Greeting: Sendable {
        let port: NodePort
        /// Nil for Apache Kafka and RabbitMQ.
        var cluster: String?
        var others: [Report<PortFields>] = []
        var outage: String?
        var failure: String?
    }

    let selection: ClusterSelection
    /// Time for which a port may be silent, unless the user has set a timeout.
    var defaultMilliseconds = 5_000
    /// Whether several ports of the wanted kind are compared, too. A node that hangs then costs up to 2 s.
    var comparesAll = false

    func find(_ kind: PortKind) throws(CommandError) -> Found {
        let named = try PortKind.allCases.map(selection.namedPorts).flatMap { $0 }
        let own = named.filter { $0.kind == kind }
        if own.count == named.count, !comparesAll || own.count < 2 { return Found(ports: own) }
        let greetings = try greet(named, isNeeded: own.isEmpty)
        let known = greetings.filter { $0.cluster != nil }
        if let first = known.first, let other = known.first(where: { $0.cluster != first.cluster }) {
            let lines = [first, other].map { "--\($0.port.kind.rawValue) \($0.port.address): \($0.cluster ?? "")" }
            throw selection.unreachable("the addresses belong to different clusters:\n" + lines.joined(separator: "\n"))
        }
        if !own.isEmpty { return Found(ports: own, cluster: known.first?.cluster) }
        guard let cluster = known.first?.cluster else {
            let siblings = try siblingAdminPorts(of: named)
            if kind == .admin, let first = siblings.first {
                return Found(ports: siblings.filter { $0.cluster == first.cluster }.map(\.port), cluster: first.cluster)
            }
            if let outage = Self.outage(of: siblings) { throw .failed(outage) }
            let reasons = greetings.map { $0.failure ?? "\($0.port.address) does not advertise its other ports" }
            throw selection.unreachable(missing(kind, reasons).reason)
        }
        if kind != .admin, let outage = Self.outage(of: known) { throw .failed(outage) }
        return Found(ports: try verified(try candidates(kind, known), of: cluster), cluster: cluster)
    }

    /// Explains why the client ports refuse connections; nil unless all admin ports that answer report an outage.
    func outage() throws(CommandError) -> String? {
        let admin = try selection.namedPorts(.admin)
        let others = try selection.namedPorts(.kafka) + selection.namedPorts(.amqp)
        return Self.outage(of: admin.isEmpty ? try siblingAdminPorts(of: others) : try greet(admin, isNeeded: false))
    }

    private static func outage(of greetings: [Greeting]) -> String? {
        let answers = greetings.filter { $0.cluster != nil }
        guard !answers.isEmpty, answers.allSatisfy({ $0.outage != nil }) else { return nil }
        let lines = answers.map {
            "the node with the admin port \($0.port.address) refuses clients, because \($0.outage ?? "")"
        }
        let advice = "'holdfast status' shows why. Usually, too few nodes are running and able to reach each other."
        return (lines + [advice]).joined(separator: "\n")
    }

    /// Guesses the admin ports beside client ports that do not answer. A node counts only if it is in an outage, and
    /// lists the client port as its own.
    private func siblingAdminPorts(of ports: [NodePort]) throws(CommandError) -> [Greeting] {
        let clients = ports.filter { $0.kind != .admin }
        let guesses = clients.map(\.siblingAdminPort)
        let distinct = guesses.indices.filter { guesses.firstIndex(of: guesses[$0]) == $0 }.map { guesses[$0] }
        return try greet(distinct, isNeeded: false).filter { greeting in
            greeting.outage != nil
                && zip(clients, guesses).contains { client, guess in
                    guess == greeting.port && greeting.others.contains { $0.port == client.address.port }
                }
        }
    }

    private func missing(_ kind: PortKind, _ reasons: [String]) -> CommandError {
        let head =
            "the cluster's \(kind.title) port was not found; you can specify it with --\(kind.rawValue) HOST:PORT"
        return .failed(([head] + reasons).joined(separator: "\n"))
    }

    /// Ports that the nodes have named and that suit the flags, in classes of equal preference, the best first.
    private func candidates(_ kind: PortKind, _ greetings: [Greeting]) throws(CommandError) -> [[NodePort]] {
        let wantsTLS = try selection.wantsTLS
        let hasLogin = selection.hasLogin
        var classes: [Int: [NodePort]] = [:]
        var reason = "the nodes advertise no such port"
        for greeting in greetings {
            let host = greeting.port.address.host
            for other in greeting.others.prefix(32) where other.protocol == kind.title.lowercased() {
                guard let number = UInt16(exactly: other.port) else { continue }
                let usesTLS = other.tls
                let needsAuthentication = other.authentication
                if wantsTLS, !usesTLS {
                    if !reason.hasSuffix("--login") {
                        reason = "port \(number) does not use TLS, but you asked for TLS"
                    }
                    continue
                }
                if needsAuthentication, !hasLogin {
                    reason = "port \(number) does not accept tokens, and needs --login"
                    continue
                }
                let address = other.advertised.flatMap(Address.init) ?? Address(host: host, port: number)
                let isNear = address.host == host || isLoopback(host) && isLoopback(address.host)
                let rank = (needsAuthentication == hasLogin ? 0 : 4) + (usesTLS == wantsTLS ? 0 : 2) + (isNear ? 0 : 1)
                let port = NodePort(
                    kind: kind, address: address, usesTLS: usesTLS, isClear: greeting.port.isClear,
                    needsAuthentication: needsAuthentication)
                if classes[rank]?.contains(port) != true { classes[rank, default: []].append(port) }
            }
        }
        if classes.isEmpty { throw missing(kind, [reason]) }
        return classes.sorted { $0.key < $1.key }.map(\.value)
    }

    private func verified(_ classes: [[NodePort]], of cluster: String) throws(CommandError) -> [NodePort] {
        var reasons: [String] = []
        for ports in classes {
            let greetings = try greet(ports, isNeeded: true)
            let good = greetings.filter { $0.cluster == cluster }
            if !good.isEmpty { return good.map(\.port) }
            reasons += greetings.map { $0.failure ?? "\($0.port.address) belongs to another cluster" }
        }
        throw missing(classes[0][0].kind, reasons)
    }

    // MARK: Asking a port

    /// Maximum size of the first response of a Kafka or AMQP port, in bytes.
    private static let maximumGreeting = 1 << 20

    private func greet(_ ports: [NodePort], isNeeded: Bool) throws(CommandError) -> [Greeting] {
        let limit = min(try selection.timeoutMilliseconds() ?? defaultMilliseconds, isNeeded ? .max : 2_000)
        let context = try ports.contains(where: \.usesTLS) ? selection.tlsContext() : nil
        Progress.show("asking the nodes")
        defer { Progress.show(nil) }
        return ports.mapInThreads { port in
            do {
                let document = try Self.ask(port, port.usesTLS ? context : nil, limit)
                let others = document.ports
                return Greeting(port: port, cluster: document.cluster, others: others, outage: document.outage)
            } catch {
                let reason = error is BlockingError ? "\(error)" : "\(port.address) is not the \(port.kind.title) port"
                return Greeting(port: port, failure: reason)
            }
        }
    }

    private static func ask(_ port: NodePort, _ tls: TLSContext?, _ limit: Int) throws -> Report<PortListFields> {
        let host = port.address.host
        let number = port.address.port
        if port.kind == .admin {
            let response = try BlockingHTTP.get(
                AdminAddress(host: host, port: number, tls: tls), path: "/ports", timeoutMilliseconds: limit)
            if response.status == 200 { return Report(json: try JSONValue(parsing: response.body.text)) }
            if response.status == 401 || response.status == 404 { return [:] }
            throw BlockingError.badResponse(
                "\(port.address) refused the request: \(AdminErrorResponse(response).message)")
        }
        let exchange = BlockingExchange(
            with: BrokerAddress(host: host, port: number), connectMilliseconds: limit, timeoutMilliseconds: limit,
            maximum: maximumGreeting)
        if port.kind == .amqp { return try askAMQP(exchange, tls) }
        var writer = ByteWriter(capacity: 64)
        ApiVersionsRequest(clientSoftwareName: "holdfast", clientSoftwareVersion: "1")
            .encodeFrame(into: &writer, version: 3, correlationId: 0)
        let frame = try exchange.run([writer.finish()], tls: tls) { bytes in
            // The first bytes of another protocol make a length that is too large.
            bytes.count >= 4 && (bytes.uint32(at: 0) <= bytes.count - 4 || bytes.uint32(at: 0) > maximumGreeting)
        }
        guard frame.uint32(at: 0) == frame.count - 4 else {
            throw BlockingError.badResponse("\(port.address) is not the \(port.kind.title) port")
        }
        let response = try ApiVersionsResponse.decode(frame: frame.dropFirst(4), version: 3)
        let names = response.body.supportedFeatures.compactMap { Command.setting($0.name.description) }
        return Report(json: try JSONValue(parsing: names.first { $0.name == "holdfast.ports" }?.value ?? "null"))
    }

    /// Reads the cluster's id from `connection.start`, the first frame of an AMQP server.
    private static func askAMQP(_ exchange: BlockingExchange, _ tls: TLSContext?) throws -> Report<PortListFields> {
        let header = ByteSlice(utf8: "AMQP\0\0\u{9}\u{1}")
        let frame = try exchange.run([header], tls: tls) { $0.count >= 8 && $0.array.last == 0xCE }.array
        // The name of the property, its type, and the first three bytes of its length.
        let field = Array("cluster_nameS\0\0\0".utf8)
        guard let start = frame.indices.first(where: { frame[$0...].starts(with: field) }) else { return [:] }
        let rest = frame.dropFirst(start + field.count)
        return [\.cluster: ByteSlice(rest.dropFirst().prefix(Int(rest.first ?? 0))).text]
    }
}

func isLoopback(_ host: String) -> Bool { host == "localhost" || isLoopbackAddress(host) }
