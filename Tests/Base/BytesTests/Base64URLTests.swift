import HoldfastBytes
import Testing

struct Base64URLTests {
    @Test func bytesOfEachLengthSurvive() {
        #expect(Base64URL.encode(ByteSlice([0xfb, 0xff, 0xfe, 0x41] as [UInt8])) == "-__-QQ")
        for count in 0..<70 {
            let bytes = ByteSlice((0..<count).map { UInt8(truncatingIfNeeded: 251 * $0 + count) })
            #expect(Base64URL.decode(Base64URL.encode(bytes)) == bytes)
        }
    }

    @Test(arguments: ["QQ==", "QR", "Q", "QQQQA", "+/+/", "QQ QQ", "QQ\n", "é"])
    func otherSpellingsAreRefused(_ text: String) { #expect(Base64URL.decode(ByteString(text)) == nil) }
}
