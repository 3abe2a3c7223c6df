import Glibc
import HoldfastBytes
import HoldfastCSystem
import HoldfastPorts
import HoldfastTestSupport
import HoldfastTestTiers
import Testing

@testable import HoldfastSystemIO

@Suite struct PeerLinksTests {
    private static let cluster = ByteSlice(Array(1...16))
    private static let key = ClusterKey.random()
    private static let nonce = ByteSlice(Array(1...32))
    /// Port that refuses connections.
    private let closedPort: ReservedPort

    init() throws { closedPort = try ReservedPort() }

    /// Links of one node, with their events.
    private final class Peer {
        let links: PeerLinks
        let id: NodeID
        /// Port of the links. Other nodes still dial it after a shutdown, so no other test may get it.
        let port: ReservedPort
        var events: [String] = []
        var frames: [[UInt8]] = []
        var reports: [PeerReport] = []
        var contacts: [PeerLane?] = []
        var stopped: Set<NodeID> = []

        init(
            _ loop: EventLoop, _ id: UInt32, cluster: ByteSlice = PeerLinksTests.cluster, port: ReservedPort? = nil,
            key: ClusterKey? = PeerLinksTests.key, logger: LineLogger? = nil,
            _ change: (inout PeerLinksSettings) -> Void = { _ in }
        ) throws {
            self.id = NodeID(id)
            self.port = try port ?? ReservedPort()
            var settings = PeerLinksSettings(
                localID: NodeID(id), clusterID: cluster, keys: key.map { KeyRing($0) }, listenHost: "127.0.0.1",
                listenPort: self.port.number)
            settings.handshakeTimeout = unreachedTimeout
            settings.unacknowledgedMilliseconds = Int32(unreachedTimeout.wholeMilliseconds)
            settings.minimumBackoff = .milliseconds(2)
            settings.maximumBackoff = .milliseconds(20)
            change(&settings)
            links = try PeerLinks(loop: loop, settings: settings, logger: logger)
            links.deliver = { [unowned self] event in
                switch event {
                case .connected(let peer): events.append("up \(peer)")
                case .disconnected(let peer): events.append("down \(peer)")
                case .stopped(let peer): stopped.insert(peer)
                case .contact(_, let lane): contacts.append(lane)
                case .frame(let peer, let frame):
                    events.append("frame \(peer)")
                    frames.append(frame.array)
                }
            }
            links.report = { [unowned self] in reports.append($0) }
        }

        var address: PeerAddress { PeerAddress(id: id, host: "127.0.0.1", port: links.port) }

        var refusals: [String] {
            reports.compactMap {
                switch $0 {
                case .refused(_, let reason), .refusedIncoming(_, let reason): reason
                default: nil
                }
            }
        }
    }

    private func connected(_ loop: EventLoop, _ one: Peer, _ two: Peer) -> Bool {
        one.links.setPeers([one.address, two.address])
        two.links.setPeers([one.address, two.address])
        return turn(loop) { one.links.connectedPeers == [two.id] && two.links.connectedPeers == [one.id] }
    }

    private func shutDown(_ loop: EventLoop, _ peers: Peer...) {
        for peer in peers { peer.links.shutDown() }
        for peer in peers { #expect(peer.port.waitUntilClosed()) }
        for _ in 0..<3 { loop.turn(maximumWait: .zero) }
    }

    @Test func aCutDropsFramesOneWayAndItsEndReplacesTheConnection() throws {
        let loop = try EventLoop.withManualClock()
        let (one, two) = (try Peer(loop, 1), try Peer(loop, 2))
        #expect(connected(loop, one, two))
        two.links.setCuts([one.id])
        #expect(one.links.send([ByteSlice([1, 1])], to: two.id) && two.links.send([ByteSlice([2, 2])], to: one.id))
        #expect(turn(loop) { one.frames == [[2, 2]] })
        #expect(one.links.canReach(two.id) && !two.links.canReach(one.id))
        two.links.setCuts([])
        #expect(turn(loop) { one.events.last == "up 2" && two.events == ["up 1", "down 1", "up 1"] })
        one.links.send([ByteSlice([3, 3])], to: two.id)
        #expect(turn(loop) { two.frames == [[3, 3]] } && two.links.canReach(one.id))
        shutDown(loop, one, two)
    }

    @Test func threeNodesGetOneLinkPerPairAndExchangeFrames() throws {
        let loop = try EventLoop.withManualClock()
        let peers = try (1...3).map { try Peer(loop, $0) }
        for peer in peers { peer.links.setPeers(peers.map(\.address)) }
        #expect(turn(loop) { peers.allSatisfy { $0.links.connectedPeers.count == 2 } })
        for peer in peers {
            for other in peers where other.id != peer.id {
                #expect(peer.links.send([ByteSlice([UInt8(peer.id.rawValue)]), .empty, ByteSlice([9])], to: other.id))
            }
        }
        #expect(turn(loop) { peers.allSatisfy { $0.frames.count == 2 } })
        #expect(peers[0].frames.sorted { $0[0] < $1[0] } == [[2, 9], [3, 9]])
        for peer in peers { #expect(peer.events.filter { $0.hasPrefix("up") }.count == 2) }
        #expect(!peers[0].links.send([ByteSlice([1])], to: NodeID(9)))
        for peer in peers { peer.links.shutDown() }
        for _ in 0..<3 { loop.turn(maximumWait: .zero) }
        for peer in peers { #expect(peer.events.filter { $0.hasPrefix("down") }.count == 2) }
    }

    @Test(.slow) func largeFramesPassAfterTheHandshake() throws {
        let loop = try EventLoop.withManualClock()
        let (one, two) = (try Peer(loop, 1), try Peer(loop, 2))
        #expect(connected(loop, one, two))
        let body = randomBytes(5 << 20, seed: 31)
        #expect(one.links.send([ByteSlice(body)], to: two.id))
        #expect(turn(loop) { two.frames.count == 1 })
        #expect(two.frames[0] == body)
        shutDown(loop, one, two)
    }

    @Test func bothEndsOfALinkUseALossBasedCongestionControl() throws {
        let loop = try EventLoop.withManualClock()
        let (one, two) = (try Peer(loop, 1), try Peer(loop, 2))
        #expect(connected(loop, one, two))
        for (peer, other) in [(one, two), (two, one)] {
            let found = peer.links.links[other.id]?.session?.connection.descriptor
            let descriptor = try #require(found)
            var (bytes, size) = ([UInt8](repeating: 0, count: 16), socklen_t(16))
            let result = getsockopt(descriptor, Int32(IPPROTO_TCP), TCP_CONGESTION, &bytes, &size)
            let name = String(decoding: bytes.prefix { $0 != 0 }, as: UTF8.self)
            #expect(result == 0 && ["cubic", "reno"].contains(name))
        }
        shutDown(loop, one, two)
    }

    @Test(.slow) func controlAndOtherLanesPassALargeFrame() throws {
        let loop = try EventLoop.withManualClock()
        let (one, two) = (try Peer(loop, 1), try Peer(loop, 2))
        #expect(connected(loop, one, two))
        let body = randomBytes(5 << 20, seed: 32)
        one.links.send([ByteSlice(body)], to: two.id, in: .entries)
        one.links.send([ByteSlice([1, 1])], to: two.id, in: .entries)
        one.links.send([ByteSlice([2, 2])], to: two.id, in: .relay)
        one.links.send([ByteSlice([3, 3])], to: two.id, in: .control)
        #expect(one.links.queuedBytes(to: two.id, in: .entries) > 4 << 20)
        #expect(turn(loop) { two.frames.count == 4 })
        let isInOrder = two.frames == [[3, 3], [2, 2], body, [1, 1]]
        #expect(isInOrder && two.contacts.contains(.entries))
        #expect(one.links.queuedBytes(to: two.id, in: .entries) == 0)
        shutDown(loop, one, two)
    }

    @Test func aPartOfAFrameIsContactAndAWrongFragmentEndsTheLink() throws {
        let loop = try EventLoop.withManualClock()
        let two = try Peer(loop, 2)
        let client = try RawClient(port: two.links.port)
        let fragment = framed([FragmentAssembler.marker, 1, 0x7f, 0, 0, 0, 9])
        client.send(proof(loop, client) + Array(fragment.prefix(6)), loop)
        #expect(turn(loop) { two.contacts == [nil] })
        client.send(Array(fragment.dropFirst(6)), loop)
        #expect(turn(loop) { two.events == ["up 1", "down 1"] })
        shutDown(loop, two)
    }

    @Test func aQueueAboveItsLimitResetsTheLink() throws {
        let loop = try EventLoop.withManualClock()
        let one = try Peer(loop, 1) { $0.queueLimit = 10_000 }
        let two = try Peer(loop, 2)
        #expect(connected(loop, one, two))
        let piece = ByteSlice([UInt8](repeating: 1, count: 4_000))
        #expect(one.links.send([piece], to: two.id))
        #expect(one.links.send([piece], to: two.id))
        #expect(!one.links.send([piece], to: two.id))
        #expect(!one.links.send([piece], to: two.id))
        #expect(turn(loop) { one.events == ["up 2", "down 2", "up 2"] })
        #expect(one.reports.count == 1)
        shutDown(loop, one, two)
    }

    @Test func clientBytesLeaveRoomInTheQueue() throws {
        let loop = try EventLoop.withManualClock()
        let one = try Peer(loop, 1) { $0.queueLimit = 20_000 }
        let two = try Peer(loop, 2)
        #expect(!one.links.hasCapacity(for: 1, to: two.id))
        #expect(connected(loop, one, two))
        #expect(one.links.hasCapacity(for: 10_000, to: two.id) && !one.links.hasCapacity(for: 10_001, to: two.id))
        #expect(one.links.send([ByteSlice([UInt8](repeating: 1, count: 4_000))], to: two.id))
        #expect(one.links.hasCapacity(for: 5_000, to: two.id) && !one.links.hasCapacity(for: 6_001, to: two.id))
        shutDown(loop, one, two)
    }

    @Test func linksComeBackAfterTheOtherSideHasGone() throws {
        let loop = try EventLoop.withManualClock()
        let one = try Peer(loop, 1)
        var two = try Peer(loop, 2)
        #expect(connected(loop, one, two))
        let port = two.port
        for round in 1...3 {
            shutDown(loop, two)
            #expect(turn(loop) { one.events.filter { $0 == "down 2" }.count == round })
            #expect(!one.links.send([ByteSlice([1])], to: two.id))
            if round == 1 {
                let isDialFailure = { (report: PeerReport) in
                    if case .dialFailed = report { true } else { false }
                }
                #expect(turn(loop) { one.reports.contains(where: isDialFailure) })
            }
            two = try Peer(loop, 2, port: port)
            two.links.setPeers([one.address])
            #expect(turn(loop) { one.links.connectedPeers == [two.id] })
        }
        shutDown(loop, one, two)
    }

    @Test(arguments: [true, false]) func eachSideLearnsThatItsPeerHasStopped(hasLowerID: Bool) throws {
        let loop = try EventLoop.withManualClock()
        let one = try Peer(loop, 1)
        let two = try Peer(loop, 2) { ($0.reverseDialDelay, $0.probeDelay) = (unreachedTimeout, .milliseconds(2)) }
        #expect(connected(loop, one, two))
        #expect(one.stopped.isEmpty && two.stopped.isEmpty)
        let (running, gone) = hasLowerID ? (one, two) : (two, one)
        shutDown(loop, gone)
        #expect(turn(loop) { running.stopped == [gone.id] })
        shutDown(loop, running)
    }

    @Test func aWrongClusterIsRefusedWithAReasonOnBothSides() throws {
        let loop = try EventLoop.withManualClock()
        let one = try Peer(loop, 1, cluster: ByteSlice(Array(2...17)))
        let two = try Peer(loop, 2)
        one.links.setPeers([two.address])
        two.links.setPeers([one.address])
        #expect(turn(loop) { !one.refusals.isEmpty })
        #expect(one.refusals == ["the nodes have different cluster ids"])
        #expect(two.refusals == ["the nodes have different cluster ids"])
        #expect(one.reports.first == .refused(by: NodeID(2), reason: "the nodes have different cluster ids"))
        #expect(one.events.isEmpty && two.events.isEmpty)
        shutDown(loop, one, two)
    }

    @Test func aWrongNodeIsRefused() throws {
        let loop = try EventLoop.withManualClock()
        let (one, two) = (try Peer(loop, 1), try Peer(loop, 2))
        // Node 1 has the address of node 2 for node 3.
        one.links.setPeers([PeerAddress(id: NodeID(3), host: "127.0.0.1", port: two.links.port)])
        two.links.setPeers([one.address])
        #expect(turn(loop) { !one.refusals.isEmpty })
        #expect(one.refusals == ["this is node 2, not node 3"])
        shutDown(loop, one, two)
    }

    /// A node that was removed, or not added yet, may call, so that it can be told. It is not dialled after its link
    /// breaks.
    @Test func anOutsiderMayCall() throws {
        let loop = try EventLoop.withManualClock()
        let (one, two) = (try Peer(loop, 1), try Peer(loop, 2))
        one.links.setPeers([two.address])
        #expect(turn(loop) { one.links.connectedPeers == [two.id] && two.links.connectedPeers == [one.id] })
        #expect(two.links.send([ByteSlice([7])], to: one.id))
        #expect(turn(loop) { one.frames == [[7]] })
        shutDown(loop, one)
        #expect(turn(loop) { two.links.connectedPeers.isEmpty })
        #expect(!two.links.send([ByteSlice([7])], to: one.id))
        shutDown(loop, two)
        #expect(two.events == ["up 1", "down 1"] && two.reports.isEmpty)
    }

    /// An established link stays up for the last messages. It is not established again.
    @Test func aFormerPeerKeepsItsLinkUntilItBreaks() throws {
        let loop = try EventLoop.withManualClock()
        let (one, two) = (try Peer(loop, 1), try Peer(loop, 2))
        #expect(connected(loop, one, two))
        one.links.setPeers([])
        #expect(one.links.send([ByteSlice([1])], to: two.id))
        #expect(turn(loop) { two.frames == [[1]] })
        two.links.shutDown()
        #expect(turn(loop) { one.links.connectedPeers.isEmpty })
        #expect(one.events == ["up 2", "down 2"] && one.reports.isEmpty)
        shutDown(loop, one, two)
    }

    /// Peers with lower ids should dial. If they do not, this node dials them.
    @Test func aNodeThatIsNotCalledDialsPeersWithLowerIds() throws {
        let loop = try EventLoop.withManualClock()
        let one = try Peer(loop, 1)
        let two = try Peer(loop, 2) { $0.reverseDialDelay = .milliseconds(20) }
        two.links.setPeers([one.address])
        #expect(turn(loop) { one.links.connectedPeers == [two.id] && two.links.connectedPeers == [one.id] })
        shutDown(loop, one, two)
    }

    @Test(.slow) func aCloneIsReportedAndNeverLocksTheMemberOut() throws {
        let loop = try EventLoop.withManualClock()
        let (one, two) = (try Peer(loop, 1), try Peer(loop, 2))
        #expect(connected(loop, one, two))
        let second = try Peer(loop, 2) { $0.reverseDialDelay = .milliseconds(2) }
        second.links.setPeers([one.address])
        #expect(turn(loop) { !second.reports.isEmpty })
        let reason = "another process is running as node 2, at 127.0.0.1; stop one of them"
        #expect(second.reports == [.refused(by: one.id, reason: reason)] && one.refusals == [reason])
        #expect(one.events == ["up 2"])
        // The clone takes the link while the member restarts, and has to give it back.
        #expect(turn(loop) { one.links.links[two.id]?.cloneID != nil })
        shutDown(loop, two)
        #expect(turn(loop) { second.events == ["up 1"] })
        let restarted = try Peer(loop, 2) { $0.reverseDialDelay = .milliseconds(2) }
        restarted.links.setPeers([one.address])
        #expect(turn(loop) { restarted.events == ["up 1"] && second.events == ["up 1", "down 1"] })
        shutDown(loop, one, restarted, second)
    }

    /// A peer may have moved while this node was down. Its call is then the only way to learn the new address.
    @Test func aPeerThatCannotBeReachedMayCall() throws {
        let loop = try EventLoop.withManualClock()
        let one = try Peer(loop, 1)
        let two = try Peer(loop, 2) { $0.reverseDialDelay = .milliseconds(20) }
        one.links.setPeers([PeerAddress(id: two.id, host: "127.0.0.1", port: closedPort.number)])
        two.links.setPeers([one.address])
        #expect(turn(loop) { one.links.connectedPeers == [two.id] && two.links.connectedPeers == [one.id] })
        shutDown(loop, one, two)
    }

    @Test func outsidersAreBounded() throws {
        let loop = try EventLoop.withManualClock()
        let one = try Peer(loop, 1) { $0.maximumNonMembers = 1 }
        let others = try (2...3).map { try Peer(loop, $0) { $0.reverseDialDelay = .milliseconds(2) } }
        for other in others { other.links.setPeers([one.address]) }
        #expect(turn(loop) { one.links.connectedPeers.count == 1 && others.contains { !$0.refusals.isEmpty } })
        #expect(others.flatMap(\.refusals) == ["too many nodes that are not peers of this one"])
        shutDown(loop, one, others[0], others[1])
    }

    /// Dials `target` by hand, sends `bytes` and returns the answer.
    private func answer(
        _ loop: EventLoop, _ target: Peer, _ bytes: [UInt8], expectEnd: Bool = true
    ) throws -> (handshake: PeerHandshake?, raw: [UInt8]) {
        let client = try RawClient(port: target.links.port)
        client.send(bytes, loop)
        #expect(
            turn(loop) {
                client.poll()
                return client.isAtEnd || (!expectEnd && !client.received.isEmpty)
            })
        guard client.received.count > 4 else { return (nil, client.received) }
        return (try PeerHandshake.decode(ByteSlice(client.received[4...])), client.received)
    }

    private func hello(_ sender: UInt32, _ receiver: UInt32, version: UInt16 = PeerHandshake.version) -> [UInt8] {
        let identity = PeerHandshake.PeerIdentity(
            clusterID: Self.cluster, shard: 0, sender: NodeID(sender), receiver: NodeID(receiver))
        return framed(PeerHandshake.hello(identity, nonce: Self.nonce).encode(version: version).array)
    }

    @Test func aWrongVersionIsRefusedAndGarbageIsCut() throws {
        let loop = try EventLoop.withManualClock()
        let two = try Peer(loop, 2)
        two.links.setPeers([PeerAddress(id: NodeID(1), host: "127.0.0.1", port: closedPort.number)])
        let version = try answer(loop, two, hello(1, 2, version: 7))
        let reason = "builds of Holdfast with the protocol versions 7 and 21 cannot form a cluster"
        #expect(version.handshake == .refusal(reason + "; run the same build on all nodes"))
        let malformed = try answer(loop, two, framed(Array(hello(1, 2)[4...20])))
        guard case .refusal(let reason) = malformed.handshake else {
            Issue.record("\(malformed)")
            return
        }
        #expect(reason.hasPrefix("malformed handshake"))
        #expect(try answer(loop, two, framed(Array("GET / HTTP/1.1".utf8))).raw.isEmpty)
        #expect(try answer(loop, two, Array("GET / HTTP/1.1\r\n\r\n".utf8)).raw.isEmpty)
        #expect(try answer(loop, two, [0xff, 0xff, 0xff, 0xff]).raw.isEmpty)
        #expect(try answer(loop, two, [0, 0, 0, 0]).raw.isEmpty)
        // This length is above the limit for handshakes, but allowed later.
        #expect(try answer(loop, two, [0, 0, 0x10, 0]).raw.isEmpty)
        #expect(two.events.isEmpty)
        #expect(try answer(loop, two, [0x16, 3, 1, 1, 0]).raw.isEmpty)
        #expect(two.refusals.contains("an HTTP client connected to the peer port"))
        #expect(two.refusals.contains("a TLS client connected to the peer port"))
        #expect(two.refusals.count >= 5)
        shutDown(loop, two)
    }

    @Test func everyTruncatedHelloIsRefusedWithoutHarm() throws {
        let whole = ByteSlice(hello(1, 2)[4...])
        for count in 0..<whole.count {
            #expect(throws: PeerHandshake.HandshakeError.self) { try PeerHandshake.decode(whole.slice(0, count)) }
        }
        var generator = SplitMix64(seed: 41)
        for _ in 0..<5_000 {
            var bytes = whole.array
            bytes[Int.random(in: 0..<bytes.count, using: &generator)] = UInt8.random(in: 0...255, using: &generator)
            bytes.removeLast(Int.random(in: 0..<8, using: &generator))
            do throws(PeerHandshake.HandshakeError) {
                _ = try PeerHandshake.decode(ByteSlice(bytes))
            } catch {
                continue
            }
        }
        let text = PeerHandshake.refusal(String(repeating: "é", count: 2000)).encode()
        #expect(text.count <= PeerHandshake.maximumFrame)
        guard case .refusal = try PeerHandshake.decode(text) else {
            Issue.record("not a refusal")
            return
        }
    }

    @Test func aSilentStrangerIsCutOff() throws {
        let loop = try EventLoop.withManualClock()
        let two = try Peer(loop, 2) { $0.handshakeTimeout = .milliseconds(30) }
        #expect(try answer(loop, two, []).raw.isEmpty)
        #expect(two.refusals == ["handshake timed out"])
        shutDown(loop, two)
    }

    @Test func aServerThatSaysNothingIsGivenUpOn() throws {
        let loop = try EventLoop.withManualClock()
        let server = try TestServer(loop: loop, ConnectionSettings(receive: .raw))
        let one = try Peer(loop, 1) { $0.handshakeTimeout = .milliseconds(20) }
        one.links.setPeers([PeerAddress(id: NodeID(2), host: "127.0.0.1", port: server.port)])
        #expect(turn(loop) { server.recorders.count >= 3 })
        #expect(one.reports == [.dialFailed(NodeID(2), reason: "handshake timed out")])
        shutDown(loop, one)
        server.close()
    }

    @Test func anHTTPServerAtThePeerAddressIsNamed() throws {
        let loop = try EventLoop.withManualClock()
        let server = try TestServer(loop: loop, ConnectionSettings(receive: .raw)) { connection, _ in
            connection.send(ByteSlice(utf8: "HTTP/1.1 400 Bad Request\r\n\r\n"))
        }
        let one = try Peer(loop, 1)
        one.links.setPeers([PeerAddress(id: NodeID(2), host: "127.0.0.1", port: server.port)])
        #expect(turn(loop) { !one.reports.isEmpty })
        #expect(one.reports == [.dialFailed(NodeID(2), reason: "an HTTP server responded at the peer address")])
        shutDown(loop, one)
        server.close()
    }

    /// Says hello to node 2 as node 1, and returns the answer to its challenge.
    private func proof(_ loop: EventLoop, _ client: RawClient, key: ClusterKey = Self.key) -> [UInt8] {
        client.send(hello(1, 2), loop)
        #expect(
            turn(loop) {
                client.poll()
                return client.received.count > PeerHandshake.nonceSize
            })
        let transcript = ByteSlice(Array(hello(1, 2).dropFirst(4)) + Array(client.received.dropFirst(4)))
        return framed(PeerHandshake.proof(key.sign(transcript, as: .dialler)).encode().array)
    }

    @Test func aStrangerNeitherReplacesALinkNorDeliversAFrame() throws {
        let loop = try EventLoop.withManualClock()
        let (one, two) = (try Peer(loop, 1), try Peer(loop, 2))
        #expect(connected(loop, one, two))
        for count: UInt64 in 1...3 {
            let stranger = try RawClient(port: two.links.port)
            stranger.send(proof(loop, stranger, key: .random()) + framed([6]), loop)
            #expect(turn(loop) { two.links.refusedConnections == count })
        }
        #expect(one.links.send([ByteSlice([7])], to: two.id))
        #expect(turn(loop) { two.frames == [[7]] })
        #expect(two.events == ["up 1", "frame 1"] && two.refusals.count == 1 && one.reports.isEmpty)
        shutDown(loop, one, two)
    }

    @Test func silentStrangersAreBoundedAndLockNoPeerOut() throws {
        let loop = try EventLoop.withManualClock()
        let one = try Peer(loop, 1)
        let two = try Peer(loop, 2) { $0.maximumUnauthenticated = 4 }
        var strangers: [RawClient] = []
        for _ in 1...2 {
            strangers += try (1...20).map { _ in try RawClient(port: two.links.port) }
            #expect(
                turn(loop) {
                    for stranger in strangers { stranger.poll() }
                    return strangers.count { !$0.isAtEnd } == 4
                })
            #expect(connected(loop, one, two))
        }
        #expect(two.events == ["up 1"] && two.refusals == ["more than 4 connections have not completed the handshake"])
        shutDown(loop, one, two)
    }

    @Test func aNodeWithoutAKeyDialsOnlyLoopback() throws {
        let loop = try EventLoop.withManualClock()
        let one = try Peer(loop, 1, key: nil)
        one.links.setPeers([PeerAddress(id: NodeID(2), host: "192.0.2.1", port: 1)])
        let reason = "this node has no cluster key, so it does not connect to 192.0.2.1:1"
        #expect(one.reports == [.dialFailed(NodeID(2), reason: reason)])
        shutDown(loop, one)
    }

    @Test func aNewerLinkOfTheSamePeerReplacesTheOlder() throws {
        let loop = try EventLoop.withManualClock()
        let two = try Peer(loop, 2)
        two.links.setPeers([PeerAddress(id: NodeID(1), host: "127.0.0.1", port: closedPort.number)])
        let older = try RawClient(port: two.links.port)
        older.send(proof(loop, older), loop)
        #expect(turn(loop) { two.events == ["up 1"] })
        let newer = try RawClient(port: two.links.port)
        // A frame directly behind the proof is delivered, even if it exceeds the limit for handshakes.
        newer.send(proof(loop, newer) + framed([UInt8](repeating: 8, count: 5000)), loop)
        #expect(turn(loop) { two.events == ["up 1", "down 1", "up 1", "frame 1"] })
        #expect(two.frames == [[UInt8](repeating: 8, count: 5000)])
        #expect(
            turn(loop) {
                older.poll()
                return older.isAtEnd
            })
        for _ in 0..<3 { loop.turn(maximumWait: .zero) }
        #expect(two.events.count == 4)
        shutDown(loop, two)
    }

    @Test(.slow) func aSecondProcessIsRefusedUntilTheFirstIsUnreachable() throws {
        let loop = try EventLoop.withManualClock()
        let (second, two) = (try Peer(loop, 1), try Peer(loop, 2))
        let first = try RawClient(port: two.links.port)
        first.send(proof(loop, first), loop)
        #expect(turn(loop) { two.events == ["up 1"] })
        second.links.setPeers([two.address])
        #expect(turn(loop) { !second.reports.isEmpty })
        #expect(two.events == ["up 1"] && two.links.secondProcesses.map(\.node) == [second.id])
        #expect(turn(loop) { two.events == ["up 1", "down 1", "up 1"] } && two.links.secondProcesses.isEmpty)
        shutDown(loop, second, two)
    }

    @Test func aRefusedCloneLeavesAllPeersToTheOriginal() throws {
        let loop = try EventLoop.withManualClock()
        let (one, clone, two, three) = (try Peer(loop, 1), try Peer(loop, 1), try Peer(loop, 2), try Peer(loop, 3))
        #expect(connected(loop, one, two))
        clone.links.setPeers([PeerAddress(id: two.id, host: "127.0.0.1", port: closedPort.number), three.address])
        #expect(turn(loop) { clone.links.connectedPeers == [three.id] })
        clone.links.setPeers([two.address, three.address])
        one.links.setPeers([two.address, three.address])
        #expect(turn(loop) { one.links.connectedPeers == [two.id, three.id] } && clone.links.connectedPeers.isEmpty)
        shutDown(loop, one, clone, two, three)
    }

    @Test func namesAreResolvedAwayFromTheLoop() throws {
        let loop = try EventLoop.withManualClock()
        let (one, two) = (try Peer(loop, 1), try Peer(loop, 2))
        two.links.setPeers([one.address])
        one.links.setPeers([
            PeerAddress(id: two.id, host: "localhost", port: two.links.port)
        ])
        #expect(turn(loop) { one.links.connectedPeers == [two.id] })
        shutDown(loop, one, two)
    }

    @Test func aPeerPortInUseIsAnError() throws {
        let loop = try EventLoop.withManualClock()
        let one = try Peer(loop, 1)
        let error = #expect(throws: SystemError.self) { try Peer(loop, 2, port: one.port) }
        #expect(error?.errno == EADDRINUSE)
        shutDown(loop, one)
    }
}
