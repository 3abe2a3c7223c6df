import HoldfastBytes
import HoldfastPorts
import HoldfastTestSupport
import Testing

@testable import HoldfastNode
@testable import HoldfastReplication

@Suite struct PeerFrameTests {
    private let encoded = PeerFrame.samples.map { ByteSlice.joined($0.encode(group: GroupID(0))) }

    @Test func eachKindHasASample() {
        #expect(Set(encoded.map { $0[0] }) == Set((0...UInt8.max).filter { PeerFrameKind(rawValue: $0) != nil }))
    }

    @Test func theFramesOfLevel1KeepTheirLayout() throws {
        for golden in try FormatFiles.samples("level-1/peer-frames", present: encoded) {
            #expect(encoded.contains(golden), "kind \(golden[0]) is written differently now")
            #expect(ByteSlice.joined(try PeerFrame.decode(golden).frame.encode(group: GroupID(0))) == golden)
        }
    }
}
