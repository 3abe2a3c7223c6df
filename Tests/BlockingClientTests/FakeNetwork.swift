import HoldfastBytes
import HoldfastKafkaWire
import HoldfastTestSupport

@testable import HoldfastBlockingClient

/// A simulated network to a `FakeCluster`. Its clock moves only when the client waits or a test moves it.
final class FakeNetwork: ClientNetwork {
    private(set) var now = Instant(sinceStart: .seconds(1))
    let wallMilliseconds: Int64 = 1_700_000_000_000
    private var generator = SplitMix64(seed: 7)
    let cluster: FakeCluster
    /// True holds back the answers to produce requests.
    var holdsAnswers = false
    /// Time until a node that is down refuses a connection; nil for a thousandth of the timeout.
    var refusalMilliseconds: Int?
    private(set) var connects: [BrokerAddress] = []

    init(_ cluster: FakeCluster) { self.cluster = cluster }

    func random() -> UInt64 { generator.next() }
    func pause(for duration: Duration) { advance(duration) }

    func advance(_ duration: Duration) {
        now += duration
        cluster.now = now
    }

    func connect(
        to address: BrokerAddress, timeoutMilliseconds: Int
    ) throws(ConnectionError) -> any ClientStream {
        connects.append(address)
        cluster.onConnect(address)
        guard let node = cluster.node(at: address), !cluster.down.contains(node) else {
            if let refusalMilliseconds, refusalMilliseconds > timeoutMilliseconds {
                advance(.milliseconds(timeoutMilliseconds))
                throw ConnectionError("connecting to \(address) took too long")
            }
            advance(.microseconds(refusalMilliseconds.map { $0 * 1_000 } ?? timeoutMilliseconds))
            throw ConnectionError("connection refused by \(address)")
        }
        return FakeStream(node: node, network: self)
    }
}

private final class FakeStream: ClientStream {
    private let node: Int32
    private unowned let network: FakeNetwork
    private var assembler = FrameAssembler(maximumFrame: 1 << 28)
    private var inbox: [(frame: ByteSlice, isProduce: Bool)] = []
    private var isLost = false
    private var session = FakeCluster.Session()

    init(node: Int32, network: FakeNetwork) {
        self.node = node
        self.network = network
    }

    func send(_ bytes: ByteSlice, timeoutMilliseconds: Int) throws(ConnectionError) {
        try checkAlive()
        assembler.append(bytes)
        while !isLost {
            do throws(FrameError) {
                guard let frame = try assembler.next() else { return }
                handle(frame)
            } catch {
                throw ConnectionError("\(error)")
            }
        }
    }

    private func handle(_ frame: ByteSlice) {
        let reply = network.cluster.answer(frame, node: node, session: &session)
        network.advance(network.cluster.heldBack)
        switch reply {
        case .frame(let answer): inbox.append((answer, frame.load(0, as: Int16.self) == ApiKey.produce.rawValue))
        case .silence: break
        case .hangUp: isLost = true
        }
    }

    func receiveFrame(maximum: Int, timeoutMilliseconds: Int) throws(ConnectionError) -> ByteSlice? {
        if network.cluster.down.contains(node) { isLost = true }
        if let next = inbox.first, !(next.isProduce && network.holdsAnswers) { return inbox.removeFirst().frame }
        try checkAlive()
        network.advance(.milliseconds(timeoutMilliseconds))
        return nil
    }

    private func checkAlive() throws(ConnectionError) {
        if isLost { throw ConnectionError("node \(node) closed the connection", .closed) }
    }
}
