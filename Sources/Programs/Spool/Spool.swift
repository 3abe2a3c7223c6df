import HoldfastBytes
import HoldfastClient
import HoldfastConfiguration
import HoldfastGatewayCore
import HoldfastKafkaGateway
import HoldfastServer
import HoldfastSystemIO
import Synchronization

/// Running spool: a node without peers, and a forwarder thread for each route to the cluster.
package final class Spool {
    /// Maximum time that a stopping spool waits for the end of its open transactions.
    private static let stopTimeout = Duration.seconds(3)

    private let server: HoldfastServer
    private let backlog: Backlog
    private let transactions = OpenTransactions()

    /// Prepares the data directory if it is new, recovers the node and opens its ports. Blocking.
    package init(_ node: Configuration, _ settings: SpoolSettings) throws {
        // A wrong path fails at startup. Later, the node reloads the files and watches their expiry.
        let tls = try settings.client.tls.map {
            try TLSContext(
                authorities: $0.authorities, certificate: $0.certificate, key: $0.key,
                verifiesServer: $0.verifiesBrokers)
        }
        try SpoolFile.prepare(node.data, segmentBytes: settings.segmentBytes)
        var node = node
        node.becomeSpool(maximumBytes: settings.maximumBytes)
        node.rack = SpoolSettings.rack.description
        server = try HoldfastServer(node)
        let file = try SpoolFile(server.disk, settings.acceptedCluster)
        guard let kafka = server.hub.gateways.lazy.compactMap({ $0 as? KafkaGateway }).first,
            let listen = server.address(of: kafka)
        else { fatalError("the spool's node has no Kafka listener") }
        backlog = Backlog(kafka, server.loop, server.logger, settings, file, at: listen)
        server.spool = backlog
        let calls = server.loop.makeMailbox(of: SystemHost.Call.self) { [backlog] in for call in $0 { call(backlog) } }
        let address = BrokerAddress(host: listen.host, port: listen.port)
        backlog.start { [transactions, logger = server.logger] route throws(SystemError) in
            _ = try WorkerThread("forwarder") {
                let host = SystemHost(tls, calls, address)
                let forwarder = Forwarder(route, host, settings, file, transactions, logger)
                while true { forwarder.step() }
            }
        }
    }

    /// Serves until the spool is stopped, and returns the exit code.
    package func run() -> Int32 {
        let code = server.run()
        let deadline = SystemClock.now + Self.stopTimeout
        while !transactions.stop(), SystemClock.now < deadline {
            SystemClock.sleep(for: .milliseconds(1))
        }
        return code
    }
}

/// Counts the forwarders' open transactions in the cluster. A stopping spool waits for them, because an abandoned
/// transaction blocks consumers until it times out.
package final class OpenTransactions: Sendable {
    private let state = Mutex((count: 0, isStopping: false))

    package init() {}

    func during<Result>(_ body: () throws -> Result) throws -> Result {
        try state.withLock { state in
            if state.isStopping { throw SpoolError("the spool is stopping") }
            state.count += 1
        }
        defer { state.withLock { $0.count -= 1 } }
        return try body()
    }

    /// Lets no further transaction begin. Returns whether all have ended.
    func stop() -> Bool {
        state.withLock { state in
            state.isStopping = true
            return state.count == 0
        }
    }
}
