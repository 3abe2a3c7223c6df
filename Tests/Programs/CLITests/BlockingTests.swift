import HoldfastBytes
import HoldfastClient
import HoldfastTestSupport
import HoldfastTestTiers
import Synchronization
import Testing

@testable import HoldfastCLICore
@testable import HoldfastSystemIO

@Suite struct BlockingTests {
    /// Timeout for the steps that must succeed.
    private static let limitMilliseconds = 60_000

    /// Event loop on its own thread, until `stop`.
    private final class BackgroundLoop: Sendable {
        private let thread: WorkerThread
        private let stopping: Mailbox<Bool>

        /// `setUp` runs on the new thread before the loop, and returns the clean-up to run after it.
        init(_ setUp: @escaping @Sendable (EventLoop) throws -> () -> Void) throws {
            let (made, semaphore) = (Shared(), BinarySemaphore())
            thread = try WorkerThread("test-loop") {
                do {
                    let loop = try EventLoop()
                    let mailbox = loop.makeMailbox(of: Bool.self) { _ in loop.stop() }
                    let cleanUp = try setUp(loop)
                    made.mailbox.withLock { $0 = mailbox }
                    semaphore.signal()
                    loop.run()
                    cleanUp()
                } catch {
                    preconditionFailure("test loop: \(error)")
                }
            }
            semaphore.wait()
            guard let mailbox = made.mailbox.withLock({ $0 }) else { preconditionFailure("no mailbox") }
            stopping = mailbox
        }

        private final class Shared: Sendable {
            let mailbox = Mutex<Mailbox<Bool>?>(nil)
        }

        func stop() {
            stopping.post(true)
            thread.join()
        }
    }

    /// Sends back what it gets, except for two requests: it ignores "s", and hangs up after "h".
    private final class Echo: ConnectionHandler {
        func connection(_ connection: Connection, received bytes: ByteSlice) {
            if bytes == ByteSlice(utf8: "s") { return }
            if bytes == ByteSlice(utf8: "h") { return connection.close() }
            connection.send(bytes)
        }

        func connectionClosed(_ connection: Connection, reason: CloseReason) {}
        func connectionDrained(_ connection: Connection) {}
    }

    /// Answers in the protocol of Redis, and hangs up.
    private final class Redis: ConnectionHandler {
        func connection(_ connection: Connection, received bytes: ByteSlice) {
            connection.send(ByteSlice(utf8: "+OK redis\r\n\r\n"))
            connection.closeAfterFlush()
        }

        func connectionClosed(_ connection: Connection, reason: CloseReason) {}
        func connectionDrained(_ connection: Connection) {}
    }

    private func serve(
        _ port: ReservedPort, _ make: @escaping @Sendable () -> any ConnectionHandler
    ) throws -> BackgroundLoop {
        try BackgroundLoop { loop in
            let settings = ListenerSettings(
                host: "127.0.0.1", port: port.number, connection: ConnectionSettings(receive: .raw))
            let listener = try Listener(loop: loop, settings: settings) { _ in make() }
            return {
                listener.close()
                listener.closeConnections("end of the test")
            }
        }
    }

    private func echo(
        _ request: ByteSlice, at port: ReservedPort, host: String = "127.0.0.1",
        milliseconds: Int = limitMilliseconds
    ) throws(BlockingError) -> ByteSlice {
        let exchange = BlockingExchange(
            with: BrokerAddress(host: host, port: port.number), connectMilliseconds: Self.limitMilliseconds,
            timeoutMilliseconds: milliseconds, maximum: 4 << 20)
        return try exchange.run([request], tls: nil) { $0.count == request.count }
    }

    private func get(
        _ path: String, at port: ReservedPort, tls: TLSContext? = nil, maximum: Int = 1 << 20
    ) throws(BlockingError) -> BlockingHTTP.Response {
        try BlockingHTTP.get(
            AdminAddress(host: "127.0.0.1", port: port.number, tls: tls), path: path,
            connectMilliseconds: Self.limitMilliseconds, timeoutMilliseconds: Self.limitMilliseconds, maximum: maximum)
    }

    @Test(.slow) func exchangesBytes() throws {
        let port = try ReservedPort()
        let background = try serve(port) { Echo() }
        for size in [3, 100, 3 << 20] {
            let body = ByteSlice((0..<size).map { UInt8($0 % 97) })
            #expect(try echo(body, at: port, host: "localhost") == body)
        }
        background.stop()
    }

    /// After a failed request, `wasConnected` tells whether the server may have carried it out.
    @Test(.slow) func silenceAndHangUpsAreErrors() throws {
        let port = try ReservedPort()
        let background = try serve(port) { Echo() }
        let target = "127.0.0.1:\(port.number)"
        let late = #expect(throws: BlockingError.self) { try echo(ByteSlice(utf8: "s"), at: port, milliseconds: 200) }
        #expect(late?.description == "receiving from \(target) took longer than 200 ms")
        let closed = #expect(throws: BlockingError.self) { try echo(ByteSlice(utf8: "h"), at: port) }
        #expect(closed?.description == "\(target) closed the connection")
        #expect(late?.wasConnected == true && closed?.wasConnected == true)
        background.stop()
        #expect(port.waitUntilClosed())
        let refused = #expect(throws: BlockingError.self) { try echo(ByteSlice(utf8: "s"), at: port) }
        #expect(refused?.description == "connecting to \(target) failed: Connection refused")
        #expect(refused?.wasConnected == false && refused?.isFailedHandshake == false)
    }

    /// A node that runs must not count as absent, only because TLS fails.
    @Test func aFailedHandshakeShowsThatAServerRuns() throws {
        let port = try ReservedPort()
        let background = try serve(port) { Redis() }
        let tls = try TLSContext(authorities: nil, certificate: nil, key: nil, verifiesServer: true)
        let error = #expect(throws: BlockingError.self) { try get("/", at: port, tls: tls) }
        #expect(error?.isFailedHandshake == true && error?.wasConnected == false)
        background.stop()
    }

    @Test func getsPagesOverHTTP() throws {
        let port = try ReservedPort()
        let page = String(repeating: "holdfast ", count: 50_000)
        let background = try BackgroundLoop { loop in
            var settings = HTTPServerSettings(host: "127.0.0.1", port: port.number)
            settings.requestTimeout = .milliseconds(Self.limitMilliseconds)
            let server = try HTTPServer(loop: loop, settings: settings) { (request: HTTPRequest) -> HTTPResponse in
                if request.method == "POST" { return .json(request.body.text, status: 202) }
                return request.path == "/metrics" ? .text(page) : .notFound
            }
            return { server.close() }
        }
        let found = try get("/metrics", at: port)
        #expect(found.status == 200)
        #expect(found.body.text == page)
        #expect(try get("/x", at: port).status == 404)
        let posted = try BlockingHTTP.post(
            AdminAddress(host: "127.0.0.1", port: port.number, tls: nil), path: "/x", json: #"{"node":4}"#, token: nil,
            connectMilliseconds: Self.limitMilliseconds, timeoutMilliseconds: Self.limitMilliseconds)
        #expect(posted.status == 202 && posted.body.text == #"{"node":4}"#)
        let long = #expect(throws: BlockingError.self) { try get("/metrics", at: port, maximum: 1000) }
        #expect(long == .badResponse("response longer than 1000 bytes"))
        background.stop()
    }

    @Test func aServerWithoutHTTPIsNamed() throws {
        let port = try ReservedPort()
        let background = try serve(port) { Redis() }
        let error = #expect(throws: BlockingError.self) { try get("/", at: port) }
        #expect(error == .badResponse("127.0.0.1:\(port.number) does not speak HTTP"))
        background.stop()
    }
}
