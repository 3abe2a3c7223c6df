import HoldfastBytes
import HoldfastTestSupport

@testable import HoldfastClient

/// The network of a Swift client whose brokers are played by a fuzz target. Its clock moves only in `run`.
final class ScriptedNetwork: ClientNetwork {
    final class Stream: ClientStream {
        fileprivate var handler: (any StreamHandler)?
        private unowned let network: ScriptedNetwork

        init(_ network: ScriptedNetwork, _ handler: any StreamHandler) {
            (self.network, self.handler) = (network, handler)
        }

        func send(_ bytes: ByteSlice) {
            network.events.append { [self] in
                handler?.onDrained()
                network.onSent(bytes, self)
            }
        }

        func close() { handler = nil }
        func hangUp() { handler.take()?.onFailure(HoldfastError(.connectionLost, "the broker has hung up")) }

        /// Passes bytes to the client.
        func deliver(_ bytes: ByteSlice) {
            var rest = ByteReader(bytes)
            while !rest.isAtEnd, let handler {
                let buffer = handler.receiveBuffer()
                let part = rest.part(buffer.count)
                part.withUnsafeBytes { buffer.copyMemory(from: $0) }
                handler.onReceived(part.count)
            }
        }
    }

    private(set) var now = Instant(sinceStart: .seconds(1))
    let wallMilliseconds: Int64 = 1_700_000_000_000
    /// Receives all that the client sends.
    var onSent: (ByteSlice, Stream) -> Void = { _, _ in }
    private(set) var streams: [Stream] = []
    private var events = Deque<() -> Void>()
    private var generator = SplitMix64(seed: 7)

    func random() -> UInt64 { generator.next() }

    func connect(to address: BrokerAddress, handler: any StreamHandler) -> any ClientStream {
        let stream = Stream(self, handler)
        streams.append(stream)
        return stream
    }

    func compute<Value: Sendable>(_ work: @escaping @Sendable () -> Value, then completion: @escaping (Value) -> Void) {
        events.append { completion(work()) }
    }

    func password(of credentials: SASLCredentials, _ completion: @escaping Completion<String>) -> () -> Void {
        var isWanted = true
        events.append { if isWanted { completion(.success("secret")) } }
        return { isWanted = false }
    }

    /// Runs the client for a simulated time.
    func run(_ engine: ClientEngine, for duration: Duration) {
        let end = now + duration
        while true {
            let due = engine.runTimers()
            if let event = events.popFirst() {
                event()
            } else if now < end {
                now = min(due ?? end, end)
            } else {
                return
            }
        }
    }

    /// Ends the client, and drops all references to it.
    func stop(_ engine: ClientEngine) {
        engine.stop()
        for stream in streams { stream.close() }
        (events, onSent) = ([], { _, _ in })
    }
}
