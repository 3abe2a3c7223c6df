import HoldfastBytes
import HoldfastLogStore
import HoldfastPorts
import HoldfastRaft

@testable import HoldfastNode
@testable import HoldfastReplication

extension FuzzTarget {
    static let peerFrame = FuzzTarget(
        "peer-frame", "frames between nodes; those that decode survive encoding and decoding",
        seeds: { PeerFrame.samples.map { .joined($0.encode(group: GroupID(0), at: .highest)) } },
        run: { input in
            guard let decoded = accepted({ try PeerFrame.decode(input) }) else { return }
            let encoded = ByteSlice.joined(decoded.frame.encode(group: decoded.group, at: .highest))
            let again = try PeerFrame.decode(encoded)
            require(
                ByteSlice.joined(again.frame.encode(group: again.group, at: .highest)) == encoded,
                "\(decoded) survives encoding")
        })

    /// Input: fragments and whole frames, each with its length in front.
    static let peerFragments = FuzzTarget(
        "peer-fragments", "fragments of frames between nodes; their memory follows the bytes that have arrived",
        budget: .stream, hasTexts: false,
        seeds: {
            var scheduler = LaneScheduler()
            for lane in PeerLane.allCases {
                _ = scheduler.hold([ByteSlice(Array(1...20))], size: 20, in: lane, room: 0)
            }
            let fragments = (1...12).flatMap { _ in scheduler.takeTurn(limit: 8) }
            return [.joined(fragments.map { ByteSlice.joined($0).counted })]
        },
        run: { input in
            var (rest, assembler) = (ByteReader(input), FragmentAssembler(maximumFrame: 64 << 20))
            while !rest.isAtEnd {
                let next = rest.counted()
                guard let arrival = accepted({ try assembler.receive(next) }) else { return }
                if case .frame(let frame) = arrival { require(frame.count <= input.count, "a frame has arrived") }
                require(assembler.reservedBytes <= 8 * input.count, "a false size takes no memory")
            }
        })
}
