import HoldfastBytes
import HoldfastPorts
import HoldfastTestSupport
import Testing

@testable import HoldfastNode

@Suite struct PeerFrameTests {
    private let encoded = PeerFrame.samples.map { ByteSlice.joined($0.encode(group: GroupID(0))) }

    @Test func eachKindHasASample() {
        #expect(Set(encoded.map { $0[0] }) == Set((0...UInt8.max).filter { PeerFrameKind(rawValue: $0) != nil }))
    }

    @Test(arguments: 2...9) func framesOfReleasedBuildsKeepTheirMeaning(level: Int) throws {
        for released in try FormatFiles.samples("level-\(level)/peer-frames", present: encoded) {
            #expect(encoded.contains(released), "kind \(released[0]) is written differently now")
            #expect(ByteSlice.joined(try PeerFrame.decode(released).frame.encode(group: GroupID(0))) == released)
        }
    }
}
