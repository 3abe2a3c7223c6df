import HoldfastBytes
import HoldfastPorts

@testable import HoldfastSystemIO

extension FuzzTarget {
    static let peerHandshake = FuzzTarget(
        "peer-handshake", "the first frames of a link between nodes",
        seeds: { recordedHandshake + [PeerHandshake.refusal("no").encode()] },
        run: { input in
            guard let frame = accepted({ try PeerHandshake.decode(input) }) else { return }
            if case .refusal = frame {
                _ = try PeerHandshake.decode(frame.encode())
                return
            }
            require(frame.encode() == input, "\(frame) survives encoding")
        })

    /// Input: frames, each with its length in front. The nonces are fixed, so only one handshake is valid for a side.
    static let peerAuthentication = FuzzTarget(
        "peer-authentication", "both sides of a handshake; no changed or reflected frame proves the key",
        seeds: { [[0, 2], [1, 3], [0, 3], [1, 2]].map { .joined($0.map { recordedHandshake[$0].counted }) } },
        run: { input in
            var choices = ByteReader(input)
            let frames = (0..<4).map { _ in choices.counted() }
            var caller = side(1)
            _ = caller.call(NodeID(2))
            for (start, first) in [(side(2), 0), (caller, 1)] {
                var node = start
                let proofs = frames.filter { if case .proven = node.receive($0) { true } else { false } }
                let isValid = frames.starts(with: [recordedHandshake[first], recordedHandshake[first + 2]])
                require(proofs.count == (isValid ? 1 : 0), "only the valid handshake is accepted")
            }
        })

    private static func side(_ id: UInt8) -> PeerAuthentication {
        let settings = PeerLinksSettings(
            localID: NodeID(UInt32(id)), clusterID: ByteSlice(Array(1...16)),
            keys: KeyRing(ClusterKey(bytes: ByteSlice(Array(1...32)))), listenHost: "", listenPort: 0)
        return PeerAuthentication(settings, nonce: ByteSlice([UInt8](repeating: id, count: PeerHandshake.nonceSize)))
    }

    /// Hello, challenge, proof and welcome of node 1 calling node 2.
    private static let recordedHandshake: [ByteSlice] = {
        var sides = [side(1), side(2)]
        var frames: [ByteSlice] = []
        var step = sides[0].call(NodeID(2))
        while case .send(let frame) = step {
            frames.append(frame.encode())
            step = sides[frames.count % 2].receive(frame.encode())
        }
        guard case .proven(_, let welcome?) = step else { fatalError("the handshake ended with \(step)") }
        return frames + [welcome.encode()]
    }()
}
