import Bytes
import KafkaGateway
import SystemIO

final class KafkaListeners {
    /// One for each port. The listener of a TLS port serves the connections that its `TLSListener` decrypts.
    private var listeners: [Listener] = []
    private var tls: [TLSListener] = []
    private var isClosed = false
    /// Memory for large requests, shared by all ports.
    let memory: ReceiveMemory
    let hosts: HostLimit

    init(
        _ configuration: Configuration, _ loop: EventLoop, files: SystemDiskQueue, gateway: KafkaGateway,
        logger: LineLogger
    ) throws(ServerFault) {
        let maximumFrame = configuration.maximumRequestBytes
        let memory = ReceiveMemory(loop: loop, limit: configuration.arrivingRequestBytes)
        memory.isHeldBack = { [limit = configuration.arrivingRequestBytes] in
            gateway.node.replica.isCongested || gateway.hub.examinedBytes > limit
        }
        self.memory = memory
        let most = Self.connectionLimit(configuration, logger)
        hosts = HostLimit(maximum: configuration.connectionsPerHost ?? max(most / 2, 1), logger: logger)
        func serve(_ door: KafkaListener, user: String? = nil) -> (Connection) -> GatewayConnection {
            { connection in
                connection.receiveMemory = memory
                return GatewayConnection(
                    connection, gateway: gateway, of: gateway.hub, by: door.listener, user: user,
                    maximumFrame: maximumFrame, port: "Kafka", logger: logger)
            }
        }
        var connection = ConnectionSettings(receive: .frames(maximum: maximumFrame))
        connection.receiveBuffer = 128 * 1024
        connection.takesTurns = true
        for door in configuration.doors {
            var settings = ListenerSettings(
                host: door.listen.host, port: door.listen.port, maximumConnections: most, connection: connection)
            guard door.kafka.usesTLS, let certificate = configuration.access.files else {
                settings.hosts = hosts
                listeners.append(try Self.listen(settings, loop, files, serve(door.kafka)))
                continue
            }
            let decrypted = Listener(adoptingOn: loop, settings: settings, files: files)
            listeners.append(decrypted)
            let arrivals = loop.makeMailbox(of: TLSListener.Arrival.self) { [unowned self] arrivals in
                for arrival in arrivals {
                    // The handshake was still running when the ports were closed.
                    if isClosed {
                        arrival.refuse()
                        continue
                    }
                    // On a port with login, the login tells who the client is, not the subject of its certificate.
                    let user = door.kafka.needsLogin ? nil : arrival.subject
                    decrypted.adopt(arrival.descriptor, peer: arrival.peer, serve(door.kafka, user: user))
                }
            }
            do throws(TLSFault) {
                tls.append(try TLSListener(
                    host: door.listen.host, port: door.listen.port, files: certificate,
                    maximumConnections: most, hosts: hosts, logger: logger
                ) { arrivals.post($0) })
            } catch {
                throw .configuration(ConfigurationError(error.description))
            }
        }
    }

    private static func connectionLimit(_ configuration: Configuration, _ logger: LineLogger) -> Int {
        let wanted = configuration.maximumConnections
        guard let openFiles = ProcessMetrics.descriptorLimit else { return wanted }
        let (limit, warning) = clientLimit(
            wanted: wanted, openFiles: openFiles, securePorts: configuration.access.doors.count)
        if let warning { logger.warning(warning) }
        return limit
    }

    /// Number of clients that each port may have, with a warning if that is less than `wanted`. The process may have
    /// `openFiles` open files, half of them for the log. A client takes one on the plain port, three on a secure port.
    static func clientLimit(wanted: Int, openFiles: Int, securePorts: Int) -> (limit: Int, warning: String?) {
        let filesPerClient = 2 * (1 + 3 * securePorts)
        let limit = min(wanted, openFiles / filesPerClient)
        if limit == wanted { return (limit, nil) }
        let clients = "limited to \(grouped(limit)) clients, not \(grouped(wanted))"
        let files = "raise open files from \(grouped(openFiles)) to \(grouped(wanted * filesPerClient))"
        return (limit, "\(clients): \(files) (ulimit -n)")
    }

    /// Decimal digits of a positive number in groups of three, for example "10,000".
    private static func grouped(_ number: Int) -> String {
        if number < 1000 { return "\(number)" }
        let last = String(1000 + number % 1000).dropFirst()
        return "\(grouped(number / 1000)),\(last)"
    }

    private static func listen(
        _ settings: ListenerSettings, _ loop: EventLoop, _ files: SystemDiskQueue,
        _ serve: @escaping (Connection) -> GatewayConnection
    ) throws(ServerFault) -> Listener {
        do throws(SystemError) {
            return try Listener(loop: loop, settings: settings, files: files, onAccept: serve)
        } catch {
            throw .system(error)
        }
    }

    var connectionCount: Int { listeners.reduce(0) { $0 + $1.connectionCount } }

    /// Stops accepting connections; open ones stay.
    func close() {
        isClosed = true
        for listener in listeners { listener.close() }
        for listener in tls { listener.close() }
    }

    func closeConnections(_ reason: String) {
        for listener in listeners { listener.closeConnections(reason) }
    }
}
