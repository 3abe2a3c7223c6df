import HoldfastBytes
import HoldfastBlockingClient
import HoldfastSystemIO

/// Gives the thread of one forwarder the sockets and clocks of the operating system.
final class SystemHost: ForwarderHost {
    typealias Call = @Sendable (Backlog) -> Void

    private let settings: SpoolSettings
    private let calls: Mailbox<Call>
    /// Kafka address of the spool's own node.
    private let address: BrokerAddress
    private let semaphore = BinarySemaphore()
    private var tls: TLSContext?

    init(_ settings: SpoolSettings, _ calls: Mailbox<Call>, _ address: BrokerAddress) {
        (self.settings, self.calls, self.address) = (settings, calls, address)
    }

    var now: Instant { SystemClock.now }
    func random() -> UInt64 { SystemEntropy().next() }
    func pause(for duration: Duration) { SystemClock.sleep(for: duration) }

    func clusterConnection() throws -> LeaderConnection {
        try LeaderConnection(bootstrap: settings.cluster, settings: settings.client)
    }

    func localConnection() throws -> LeaderConnection {
        var settings = ClientSettings()
        settings.clientID = "holdfast-spool"
        return try LeaderConnection(bootstrap: [address], settings: settings)
    }

    func connect(to address: BrokerAddress) throws -> any ByteStream {
        let client = settings.client
        if tls == nil, let files = client.tls {
            tls = try TLSContext(
                authorities: files.authorities, certificate: files.certificate, key: files.key,
                verifiesServer: files.verifiesBrokers)
        }
        let socket = try BlockingConnection(
            host: address.host, port: address.port, timeoutMilliseconds: client.connectTimeoutMilliseconds, tls: tls)
        socket.timeoutMilliseconds = client.requestTimeoutMilliseconds
        return socket
    }

    func post(_ body: @escaping Call) { calls.post(body) }

    func call(_ body: @escaping @Sendable (Backlog, @escaping () -> Void) -> Void) {
        calls.post { [semaphore] in body($0, semaphore.signal) }
        semaphore.wait()
    }
}

extension BlockingConnection: ByteStream {
    package func receive() throws -> ByteSlice { try receive(upTo: 16 << 10) }
}
