import HoldfastBytes
import HoldfastLogStore
import HoldfastPorts
import HoldfastRaft

@testable import HoldfastNode

extension FuzzTarget {
    static let peerFrame = FuzzTarget(
        "peer-frame", "frames between nodes; those that decode survive encoding and decoding",
        seeds: { PeerFrame.samples.map { .joined($0.encode(group: GroupID(0))) } },
        run: { input in
            guard let decoded = accepted({ try PeerFrame.decode(input) }) else { return }
            let encoded = ByteSlice.joined(decoded.frame.encode(group: decoded.group))
            let again = try PeerFrame.decode(encoded)
            require(
                ByteSlice.joined(again.frame.encode(group: again.group)) == encoded, "\(decoded) survives encoding")
        })
}
