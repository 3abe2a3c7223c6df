import HoldfastBytes
import HoldfastTestSupport
import HoldfastTestTiers
import Testing

@Suite struct EscapeTests {
    @Test func ordinaryNamesStayAsTheyAre() {
        for name in ["jobs", "App\\Jobs\\xml", "größe 日本", "-x", "."] {
            #expect(ByteString(name).escaped.printable == name)
        }
    }

    @Test func oddBytesBecomeEscapes() {
        #expect(ByteString([0x61, 0xff, 0xc3, 0xa9, 0xc3]).escaped == #"a\xFFé\xC3"#)
        #expect(ByteString(#"\x41"#).escaped == #"\x5Cx41"#)
        #expect("a\n\u{1b}[2J\u{202e}".printable == #"a\x0A\x1B[2J\xE2\x80\xAE"#)
    }

    @Test(arguments: ["\u{200b}", "\u{200d}", "\u{feff}", "\u{a0}", "\u{3164}", "\u{fe0f}", "\u{34f}", "\u{2800}"])
    func invisibleCharactersBecomeEscapes(character: String) {
        #expect("a\(character)b".printable.utf8.count == 2 + 4 * character.utf8.count)
    }

    @Test func onlyTheFirstMarksOfALetterStay() {
        let (mark, escape) = ("\u{301}", #"\xCC\x81"#)
        let shown = ("a" + String(repeating: mark, count: 1000)).printable
        let expected = "a" + String(repeating: mark, count: 6) + String(repeating: escape, count: 994)
        #expect(ByteString(shown) == ByteString(expected))
        #expect((mark + "a").printable == escape + "a")
    }

    @Test(.slow) func everyNameComesBack() {
        var random = SplitMix64(seed: 3)
        let letters: [UInt8] = Array(#"\\\xx5C0a"#.utf8) + [0, 10, 0x7f, 0x85, 0xa9, 0xc2, 0xc3, 0xe2, 0xf0, 0xff]
        for _ in 0..<20_000 {
            let name = ByteString((0..<random.below(9)).map { _ in letters[random.below(letters.count)] })
            #expect(ByteString(escaped: name.escaped) == name && ByteString(escaped: name.escaped.printable) == name)
        }
    }
}
