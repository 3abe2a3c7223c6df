import Glibc
import HoldfastBytes
import HoldfastTestSupport
import HoldfastTestTiers
import Testing

@testable import HoldfastClient

/// Real sockets to brokers whose hosts become unreachable.
@Suite struct UnreachableBrokerTests {
    private final class Handler: StreamHandler {
        private let storage = ByteStorage(capacity: 16)
        var isDrained = false
        var failure: HoldfastError?

        func receiveBuffer() -> UnsafeMutableRawBufferPointer { storage.bytes }
        func onReceived(_ count: Int) {}
        func onDrained() { isDrained = true }
        func onFailure(_ error: HoldfastError) { failure = error }
    }

    private func listenOnLoopback() throws -> (socket: Int32, address: BrokerAddress) {
        let listener = socket(AF_INET, Int32(SOCK_STREAM.rawValue) | Int32(SOCK_CLOEXEC.rawValue), 0)
        var (address, size) = (sockaddr_in(), socklen_t(MemoryLayout<sockaddr_in>.size))
        (address.sin_family, address.sin_addr.s_addr) = (sa_family_t(AF_INET), UInt32(0x7f00_0001).bigEndian)
        let isListening = withUnsafeMutablePointer(to: &address) { pointer in
            pointer.withMemoryRebound(to: sockaddr.self, capacity: 1) {
                bind(listener, $0, size) == 0 && listen(listener, 8) == 0 && getsockname(listener, $0, &size) == 0
            }
        }
        try #require(isListening)
        return (listener, BrokerAddress(host: "127.0.0.1", port: UInt16(bigEndian: address.sin_port)))
    }

    @Test(.slow) func connectionsToAnUnreachableHostFailAndOneToABrokerThatDoesNotReadStays() throws {
        let (listener, address) = try listenOnLoopback()
        let network = try SocketNetwork(tls: nil)
        let engine = try ClientEngine(ClientSettings(bootstrap: [address.description]), network: network)
        var (descriptors, isLate) = ([listener], false)
        defer {
            engine.stop()
            network.close()
            for descriptor in descriptors { close(descriptor) }
        }
        engine.after(.seconds(60)) { isLate = true }
        func connect(isUnreachable: Bool, thenSending count: Int) throws -> Handler {
            let handler = Handler()
            let stream = network.connect(to: address, handler: handler)
            stream.send(ByteSlice([1]))
            network.run(engine) { handler.isDrained || isLate }
            try #require(handler.isDrained)
            let accepted = accept(listener, nil, nil)
            descriptors.append(accepted)
            if isUnreachable { try makeUnreachable(socket: accepted) }
            stream.send(ByteSlice([UInt8](repeating: 7, count: count)))
            return handler
        }
        let slow = try connect(isUnreachable: false, thenSending: 16 << 20)
        let (idle, busy) = (
            try connect(isUnreachable: true, thenSending: 0), try connect(isUnreachable: true, thenSending: 1)
        )
        network.run(engine) { idle.failure != nil && busy.failure != nil || isLate }
        #expect(idle.failure?.code == .connectionLost && busy.failure?.code == .connectionLost)
        #expect(slow.failure == nil)
    }
}
