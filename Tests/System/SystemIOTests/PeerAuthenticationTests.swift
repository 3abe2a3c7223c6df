import HoldfastBytes
import HoldfastPorts
import Testing

@testable import HoldfastSystemIO

@Suite struct PeerAuthenticationTests {
    private static let key = ClusterKey.random()

    private func side(
        _ id: UInt32, key: ClusterKey? = Self.key, shard: UInt8 = 0, sees name: String? = nil
    ) -> PeerAuthentication {
        var settings = PeerLinksSettings(
            localID: NodeID(id), clusterID: ByteSlice(Array(1...16)), keys: key.map { KeyRing($0) }, listenHost: "",
            listenPort: 0)
        settings.shard = shard
        return PeerAuthentication(settings, nonce: SystemEntropy().bytes(PeerHandshake.nonceSize), certifiedName: name)
    }

    /// Lets `one` call node 2. `change` gets the number of each frame and may alter it. `end` is "up" or the reason.
    private func shake(
        _ one: PeerAuthentication, _ two: PeerAuthentication, change: (Int, inout [UInt8]) -> Void = { _, _ in }
    ) -> (end: String, frames: [[UInt8]]) {
        var sides = [one, two]
        var frames: [[UInt8]] = []
        var step = sides[0].call(NodeID(2))
        while true {
            switch step {
            case .send(let frame), .proven(_, let frame?):
                var bytes = frame.encode().array
                change(frames.count, &bytes)
                frames.append(bytes)
                step = sides[frames.count % 2].receive(ByteSlice(bytes))
            case .proven: return ("up", frames)
            case .refuse(let reason), .fail(let reason), .refused(let reason): return (reason, frames)
            }
        }
    }

    @Test func onlyNodesWithTheSameKeyConnect() {
        #expect(shake(side(1), side(2)).end == "up")
        #expect(shake(side(1, key: nil), side(2, key: nil)).end == "up")
        #expect(
            shake(side(1, key: .random()), side(2)).end.hasPrefix("node 1 has not proved that it has the cluster key"))
        #expect(shake(side(1, key: nil), side(2)).end.hasPrefix("node 1 has no cluster key"))
        #expect(shake(side(1), side(2, key: nil)).end.hasPrefix("node 2 has no cluster key"))
    }

    @Test func onlyNodesWithTheSameShardNumberConnect() {
        #expect(shake(side(1, shard: 3), side(2, shard: 3)).end == "up")
        #expect(shake(side(1), side(2, shard: 3)).end.hasPrefix("node 1 has shard = 0, but node 2 has shard = 3"))
    }

    @Test func everyByteOfTheHandshakeIsProtected() {
        for (number, frame) in shake(side(1), side(2)).frames.enumerated() {
            for place in frame.indices {
                let changed = shake(side(1), side(2)) { if $0 == number { $1[place] ^= 8 } }
                #expect(changed.end != "up" && changed.frames.count <= max(3, number + 1), "\(number), byte \(place)")
            }
        }
    }

    @Test func recordedFramesOfACallerProveNothing() {
        let recorded = shake(side(1), side(2)).frames
        let again = shake(side(1), side(2)) { if $0 % 2 == 0 { $1 = recorded[$0] } }
        #expect(again.end.contains("has not proved that it has the cluster key"))
    }

    @Test func aCallerRefusesARecordedWelcomeAndItsOwnProof() {
        let recorded = shake(side(1), side(2)).frames.map { ByteSlice($0) }
        var caller = side(1)
        _ = caller.call(NodeID(2))
        guard case .send(.proof(let own)) = caller.receive(recorded[1]) else {
            Issue.record("no proof")
            return
        }
        let reason =
            "node 2 has not proved that it has the cluster key of node 1; all nodes need the same file cluster.key"
        for welcome in [recorded[3], PeerHandshake.welcome(proof: own).encode()] {
            var copy = caller
            #expect(copy.receive(welcome) == .fail(reason))
        }
    }

    @Test func bothCertificatesMustNameTheirNodes() {
        #expect(shake(side(1, sees: "node-2"), side(2, sees: "node-1")).end == "up")
        for name in ["node-3", "node-12", ""] {
            #expect(shake(side(1, sees: name), side(2, sees: "node-1")).end.hasSuffix("'\(name)', not 'node-2'"))
            #expect(shake(side(1, sees: "node-2"), side(2, sees: name)).end.hasSuffix("'\(name)', not 'node-1'"))
        }
    }

    @Test func repeatedRefusalsAreLoggedOnce() {
        var filter = RefusalLogFilter()
        let retries = ([UInt64](0..<300) + [400]).filter { filter.shouldLog("same", now: .zero + .seconds($0)) }
        #expect(retries == [0, 400])
        #expect(filter.shouldLog("other", now: .zero + .seconds(401)) && filter.count == 302)
    }
}
