import HoldfastBytes
import HoldfastPorts
import HoldfastTestSupport
import Testing

@testable import HoldfastNode
@testable import HoldfastReplication

@Suite struct PeerFrameTests {
    private func encoded(at level: ClusterLevel) -> [ByteSlice] {
        PeerFrame.samples.map { .joined($0.encode(group: GroupID(0), at: level)) }
    }

    @Test func eachKindHasASample() {
        #expect(
            Set(encoded(at: .first).map { $0[0] }) == Set((0...UInt8.max).filter { PeerFrameKind(rawValue: $0) != nil })
        )
    }

    @Test(arguments: FormatFiles.levels) func framesKeepTheirLayout(_ level: ClusterLevel) throws {
        let present = encoded(at: level)
        for golden in try FormatFiles.samples("peer-frames", at: level, present: present) {
            #expect(present.contains(golden), "\(golden.array.prefix(4)) is written differently now")
            #expect(ByteSlice.joined(try PeerFrame.decode(golden).frame.encode(group: GroupID(0), at: level)) == golden)
        }
    }

    @Test func aFrameOfAnotherRevisionIsRefused() {
        let other = ClusterLevel(ClusterLevel.highest.number, revision: ClusterLevel.highest.revision + 1)
        let frame = ByteSlice.joined(PeerFrame.notMember(configuration: 1).encode(group: GroupID(0), at: other))
        #expect(throws: DecodeError.self) { try PeerFrame.decode(frame) }
    }
}
