import HoldfastAMQPGateway
import HoldfastGatewayCore
import HoldfastKafkaGateway
import HoldfastNode
import HoldfastSystemIO

/// Ports of a node for Kafka and RabbitMQ clients.
final class ClientListeners {
    /// One for each port. The listener of a TLS port serves the connections that its `TLSListener` decrypts.
    private var listeners: [(door: ClientDoor, listener: Listener)] = []
    private var tls: [TLSListener] = []
    private var isClosed = false
    /// Memory for large Kafka requests, shared by all ports.
    let memory: ReceiveMemory
    let hosts: HostLimit
    private let loop: EventLoop
    private let files: SystemDiskQueue
    private let hub: GatewayHub
    private let logger: LineLogger
    private let maximumConnections: Int

    init(
        _ configuration: Configuration, _ loop: EventLoop, files: SystemDiskQueue, kafka: KafkaGateway,
        amqp: AMQPGateway, logger: LineLogger
    ) throws(ServerFault) {
        (self.loop, self.files, self.hub, self.logger) = (loop, files, kafka.hub, logger)
        memory = ReceiveMemory(loop: loop, limit: configuration.arrivingRequestBytes)
        memory.isHeldBack = { [hub, limit = configuration.arrivingRequestBytes] in
            hub.replica.isCongested || hub.offloadedBytes > limit
        }
        maximumConnections = Self.connectionLimit(configuration, logger)
        kafka.hub.maximumWaitingLogins = maximumConnections / 2
        hosts = HostLimit(maximum: configuration.connectionsPerHost ?? max(maximumConnections / 2, 1), logger: logger)
        for door in configuration.doors {
            let kind = ClientDoor.Kind.kafka(maximumFrame: configuration.maximumRequestBytes)
            try open(ClientDoor(kind, kafka, door.kafka.listener, at: door.listen), configuration.access.files)
        }
        for door in configuration.access.amqp.doors {
            do throws(ServerFault) {
                try open(ClientDoor(.amqp, amqp, door.listener, at: door.listen), configuration.access.files)
            } catch {
                guard door.isOptional else { throw error }
                logger.warning("this node has no AMQP port; set amqp-listen to a free address, or to off", [
                    "reason": error.description
                ])
            }
        }
        // The plain ports of both protocols share one limit, so that AMQP needs no further open files.
        let plain = listeners.filter { $0.door.isMainPlainPort }.map(\.listener)
        if plain.count == 2 { (plain[0].sibling, plain[1].sibling) = (plain[1], plain[0]) }
    }

    private func open(_ door: ClientDoor, _ certificate: TLSFiles?) throws(ServerFault) {
        var settings = ListenerSettings(
            host: door.address.host, port: door.address.port, maximumConnections: maximumConnections,
            connection: door.connectionSettings)
        guard door.listener.usesTLS, let certificate else {
            settings.hosts = hosts
            do throws(SystemError) {
                let plain = try Listener(
                    loop: loop, settings: settings, files: files, onAccept: serve(door, subject: nil))
                return listeners.append((door, plain))
            } catch {
                throw .system(error)
            }
        }
        let decrypted = Listener(adoptingOn: loop, settings: settings, files: files)
        listeners.append((door, decrypted))
        let arrivals = loop.makeMailbox(of: TLSListener.Arrival.self) { [unowned self] arrivals in
            for arrival in arrivals {
                // The handshake was still running when the ports were closed.
                if isClosed {
                    arrival.refuse()
                    continue
                }
                decrypted.adopt(arrival.descriptor, peer: arrival.peer, serve(door, subject: arrival.subject))
            }
        }
        do throws(TLSFault) {
            tls.append(try TLSListener(
                host: door.address.host, port: door.address.port, files: certificate,
                maximumConnections: maximumConnections, hosts: hosts, logger: logger
            ) { arrivals.post($0) })
        } catch {
            throw .configuration(ConfigurationError(error.description))
        }
    }

    private func serve(_ door: ClientDoor, subject: String?) -> (Connection) -> GatewayConnection {
        { [memory, hub, logger] connection in
            connection.receiveMemory = memory
            return GatewayConnection(connection, through: door, of: hub, subject: subject, logger: logger)
        }
    }

    private static func connectionLimit(_ configuration: Configuration, _ logger: LineLogger) -> Int {
        let wanted = configuration.maximumConnections
        guard let openFiles = ProcessMetrics.descriptorLimit else { return wanted }
        let access = configuration.access
        let securePorts = access.doors.count + access.amqp.doors.count(where: \.listener.usesTLS)
        let (limit, warning) = clientLimit(wanted: wanted, openFiles: openFiles, securePorts: securePorts)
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
        let thousand = 1000
        if number < thousand { return "\(number)" }
        let last = String(thousand + number % thousand).dropFirst()
        return "\(grouped(number / thousand)),\(last)"
    }

    /// Number of open sockets of the gateway's clients.
    func connectionCount(of gateway: any Gateway) -> Int {
        listeners.reduce(0) { $0 + ($1.door.gateway === gateway ? $1.listener.connectionCount : 0) }
    }

    /// Address of the gateway's first port; nil if it has none.
    func address(of gateway: any Gateway) -> Address? { listeners.first { $0.door.gateway === gateway }?.door.address }

    /// Stops accepting connections; open ones stay.
    func close() {
        isClosed = true
        for (_, listener) in listeners { listener.close() }
        for listener in tls { listener.close() }
    }

    func closeConnections(_ reason: String) {
        for (_, listener) in listeners { listener.closeConnections(reason) }
    }
}
