import HoldfastBytes
import HoldfastGatewayCore
import HoldfastNode
import HoldfastSystemIO

/// Listening sockets for the clients of all protocols.
final class ClientListeners {
    private struct Port {
        let configuration: ListenerConfiguration
        let gateway: any Gateway
        /// Listener that serves the port's connections. For a TLS port, it gets them from the `TLSListener`.
        let listener: Listener
    }

    private var ports: [Port] = []
    private var tls: [TLSListener] = []
    private var isClosed = false
    /// Memory for large length-prefixed requests, shared by all ports.
    let memory: ReceiveMemory
    /// Memory for the large requests of clients that have not logged in yet. Strangers cannot take it from users.
    private let loginMemory: ReceiveMemory
    let hosts: HostLimit
    private let loop: EventLoop
    private let files: SystemDiskQueue
    private let hub: GatewayHub
    private let logger: LineLogger
    private let maximumConnections: Int

    /// Opens all ports. `gateways` has one element for each protocol of the configuration, in the same order.
    init(
        _ configuration: Configuration, _ gateways: [any Gateway], _ hub: GatewayHub, _ loop: EventLoop,
        files: SystemDiskQueue, logger: LineLogger
    ) throws(ServerError) {
        (self.loop, self.files, self.hub, self.logger) = (loop, files, hub, logger)
        memory = ReceiveMemory(loop: loop, limit: configuration.arrivingRequestBytes)
        loginMemory = ReceiveMemory(loop: loop, limit: 32 << 20, frameTimeout: .seconds(2))
        memory.isOverloaded = { [limit = configuration.arrivingRequestBytes] in
            hub.replica.isCongested || hub.offloadedBytes > limit
        }
        maximumConnections = Self.connectionLimit(configuration, logger)
        hub.maximumWaitingLogins = maximumConnections / 2
        hosts = HostLimit(maximum: configuration.connectionsPerHost ?? max(maximumConnections / 2, 1), logger: logger)
        for (client, gateway) in zip(configuration.access.protocols, gateways) {
            for port in client.listeners {
                do throws(ServerError) {
                    let listener = try open(port, for: gateway, configuration.access.tlsFiles)
                    ports.append(Port(configuration: port, gateway: gateway, listener: listener))
                } catch {
                    guard port.isOptional else { throw error }
                    let advice = "set \(port.setting) to a free address, or to off"
                    logger.warning("this node has no \(gateway.descriptor.displayName) port; \(advice)", [
                        "reason": error.description
                    ])
                }
            }
        }
        // All ports without TLS share one connection limit, so that adding a protocol needs no more file descriptors.
        let sharing = ports.filter(\.configuration.sharesConnectionLimit).map(\.listener)
        for listener in sharing {
            listener.otherConnectionCount = { [others = sharing.filter { $0 !== listener }] in
                others.reduce(0) { $0 + $1.connectionCount }
            }
        }
    }

    private func open(
        _ port: ListenerConfiguration, for gateway: any Gateway, _ certificate: TLSFiles?
    ) throws(ServerError) -> Listener {
        var connection = ConnectionSettings(receive: .raw)
        connection.yieldsWhenBusy = true
        if case .lengthPrefixed(let maximum) = gateway.descriptor.framing {
            connection.receive = .frames(maximum: maximum)
            connection.receiveBuffer = 128 * 1024
        }
        var settings = ListenerSettings(
            host: port.address.host, port: port.address.port, maximumConnections: maximumConnections,
            connection: connection)
        settings.hosts = hosts
        guard port.listener.usesTLS, let certificate else {
            do throws(SystemError) {
                return try Listener(
                    loop: loop, settings: settings, files: files, onAccept: serve(port.listener, gateway, subject: nil))
            } catch {
                throw .system(error)
            }
        }
        let adopter = Listener(adoptingOn: loop, settings: settings, files: files)
        let arrivals = loop.makeMailbox(of: TLSListener.Arrival.self) { [unowned self] arrivals in
            for arrival in arrivals {
                // Refuse a client whose TLS handshake finished after the ports were closed.
                if isClosed {
                    arrival.stream.refuse()
                    continue
                }
                let makeHandler = serve(port.listener, gateway, subject: arrival.stream.peerSubject)
                adopter.adopt(arrival.stream.descriptor, tls: arrival.stream, peer: arrival.peer, makeHandler)
            }
        }
        do throws(TLSSetupError) {
            tls.append(try TLSListener(
                host: port.address.host, port: port.address.port, files: certificate,
                maximumConnections: maximumConnections, hosts: hosts, logger: logger
            ) { arrivals.post($0) })
        } catch {
            throw .configuration(ConfigurationError(error.description))
        }
        return adopter
    }

    private func serve(
        _ listener: ClientListener, _ gateway: any Gateway, subject: String?
    ) -> (Connection) -> GatewayConnection {
        { [memory, loginMemory, hub, logger] connection in
            connection.receiveMemory = listener.needsLogin ? loginMemory : memory
            return GatewayConnection(
                connection, listener, gateway, hub, subject: subject, memory: memory, logger: logger)
        }
    }

    private static func connectionLimit(_ configuration: Configuration, _ logger: LineLogger) -> Int {
        let wanted = configuration.maximumConnections
        guard let openFiles = ProcessMetrics.descriptorLimit else { return wanted }
        let securePorts = configuration.access.listeners.count { !$0.sharesConnectionLimit }
        let (limit, warning) = clientLimit(wanted: wanted, openFiles: openFiles, securePorts: securePorts)
        if let warning { logger.warning(warning) }
        return limit
    }

    /// Computes the maximum number of clients per port from the process's limit on open files. Half of `openFiles` is
    /// reserved for the log. A client needs one file. A secure port needs as many again for handshakes.
    /// - Returns: The limit, and a warning for the operator if the limit is below `wanted`; otherwise the warning is
    ///   nil.
    static func clientLimit(wanted: Int, openFiles: Int, securePorts: Int) -> (limit: Int, warning: String?) {
        let filesPerClient = 2 * (1 + 2 * securePorts)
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
        ports.reduce(0) { $0 + ($1.gateway === gateway ? $1.listener.connectionCount : 0) }
    }

    /// Address of the gateway's first port; nil if the gateway has no port.
    func address(of gateway: any Gateway) -> Address? {
        ports.first { $0.gateway === gateway }?.configuration.address
    }

    /// The gateway's open ports.
    func configurations(of gateway: any Gateway) -> [ListenerConfiguration] {
        ports.filter { $0.gateway === gateway }.map(\.configuration)
    }

    func metrics(of gateway: any Gateway) -> ListenerMetrics {
        var metrics = ListenerMetrics()
        metrics.connections = connectionCount(of: gateway)
        (metrics.arrivingBytes, metrics.waitingConnections) = (memory.usedBytes, memory.waitingCount)
        return metrics
    }

    /// Stops accepting connections; open ones stay.
    func close() {
        isClosed = true
        for port in ports { port.listener.close() }
        for listener in tls { listener.close() }
    }

    func closeConnections(_ reason: String) {
        for port in ports { port.listener.closeConnections(reason) }
    }
}
