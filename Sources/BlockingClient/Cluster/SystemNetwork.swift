import HoldfastBytes
import HoldfastSystemIO

/// TCP connections, optionally with TLS, and the clocks of the operating system.
final class SystemNetwork: ClientNetwork {
    private let entropy = SystemEntropy()
    private let tls: TLSContext?

    /// Reads the certificate and key files that `settings.tls` names.
    init(_ settings: ClientSettings) throws(HoldfastError) {
        do throws(TLSSetupError) {
            tls = try settings.tls.map { tls throws(TLSSetupError) in
                try TLSContext(
                    authorities: tls.authorities, certificate: tls.certificate, key: tls.key,
                    verifiesServer: tls.verifiesBrokers)
            }
        } catch {
            throw .invalidArgument(error.description)
        }
    }

    var now: Instant { SystemClock.now }
    var wallMilliseconds: Int64 { SystemClock.wallMilliseconds }
    func random() -> UInt64 { entropy.next() }
    func pause(for duration: Duration) { SystemClock.sleep(for: duration) }

    func connect(
        to address: BrokerAddress, timeoutMilliseconds: Int
    ) throws(ConnectionError) -> any ClientStream {
        do throws(BlockingError) {
            return SystemStream(
                try BlockingConnection(
                    host: address.host, port: address.port, timeoutMilliseconds: timeoutMilliseconds, tls: tls))
        } catch {
            throw ConnectionError(error)
        }
    }
}

extension ConnectionError {
    fileprivate init(_ error: BlockingError) {
        let kind: Kind =
            switch error {
            case .untrusted: .untrusted
            case .notTLS: .tlsMismatch
            case .closedByPeer: .closed
            case .system, .timedOut, .closedInHandshake, .brokenTLS, .badFrame, .badResponse: .broken
            }
        self.init(error.description, kind)
    }

    /// Creates the error for a response that is not in Kafka's protocol. The first four bytes identify the protocol.
    fileprivate init(_ error: FrameError, from target: String) {
        switch error {
        // The four characters "HTTP" or "AMQP", read as a length.
        case .badLength(0x4854_5450, _): self.init("\(target) speaks HTTP, so it is not a Kafka port", .notKafka)
        case .badLength(0x414d_5150, _): self.init("\(target) speaks AMQP, so it is not a Kafka port", .notKafka)
        // A TLS alert (RFC 8446, section 5.1), read as a length: record type 21, then the version.
        case .badLength(0x1503_0000...0x1503_ffff, _):
            self.init("\(target) requires TLS, and this client does not use it", .tlsMismatch)
        case .badLength: self.init("\(target) does not speak Kafka's protocol: \(error)", .notKafka)
        }
    }
}

private final class SystemStream: ClientStream {
    private let connection: BlockingConnection

    init(_ connection: BlockingConnection) { self.connection = connection }

    func send(_ bytes: ByteSlice, timeoutMilliseconds: Int) throws(ConnectionError) {
        connection.timeoutMilliseconds = timeoutMilliseconds
        do throws(BlockingError) {
            try connection.send([bytes])
        } catch {
            throw ConnectionError(error)
        }
    }

    func receiveFrame(maximum: Int, timeoutMilliseconds: Int) throws(ConnectionError) -> ByteSlice? {
        connection.timeoutMilliseconds = timeoutMilliseconds
        do throws(BlockingError) {
            return try connection.receiveFrame(maximum: maximum)
        } catch {
            switch error {
            case .timedOut: return nil
            case .badFrame(let problem): throw ConnectionError(problem, from: connection.target)
            default: throw ConnectionError(error)
            }
        }
    }
}
