import HoldfastBytes
import Testing

@Suite struct ByteStringTests {
    private let composed: ByteString = "\u{e9}"
    private let decomposed: ByteString = "e\u{301}"

    @Test func twoEncodingsOfALetterDiffer() {
        #expect(composed != decomposed && decomposed < composed)
        #expect(Set([composed, decomposed]).count == 2)
        #expect(decomposed.hasPrefix("e") && !composed.hasPrefix("e"))
    }

    @Test func aPrefixIsFoundInShortAndLongTexts() {
        let runs = (0...17).map { String(repeating: "a", count: $0) }
        let texts = runs.flatMap { [$0, $0 + "b", $0 + "\0"] }.map { ByteString($0) }
        for text in texts {
            #expect(texts.filter { text.hasPrefix($0) } == texts.filter { text.bytes.starts(with: $0.bytes) })
        }
    }

    /// A short text is made from the two words of a `String`, so this checks that layout.
    @Test(arguments: 0...17) func aCopiedTextIsAnOrdinaryString(count: Int) {
        for last: UInt8 in [0, 0x20, 0x7f, 0x80] {
            let bytes = Array(((0x41...0x51).map { UInt8($0) } + [last]).suffix(count))
            let copied = ByteString(ByteSlice(bytes))
            let expected = String(validating: bytes, as: UTF8.self)
            #expect(copied.bytes == bytes && copied.validText == expected)
            #expect(copied.validText?.hashValue == expected?.hashValue)
            #expect(copied.validText.map { $0 + "\u{e9}" } == expected.map { $0 + "\u{e9}" })
        }
    }

    @Test(arguments: ["", "a", "\u{e9}", "fifteen letters", "sixteen letters.", "a long name with \u{e9} in it"])
    func theOriginOfTheBytesDoesNotMatter(text: String) {
        let forms = [ByteString(text), ByteString(Array(text.utf8)), ByteString(ByteSlice(utf8: text))]
        #expect(Set(forms).count == 1)
        for form in forms { #expect(Array(form) == Array(text.utf8) && form.compare(forms[0]) == 0) }
    }

    /// Short texts are compared by the words of their `String`, so this also checks that layout.
    @Test func shortTextsCompareLikeTheirBytes() {
        var texts = ["", "\0", "\0\0", "a", "a\0", "b", "\u{e9}", "e\u{301}", "\u{7f}", "ab", "ba"]
        for count in 6...16 {
            let stem = String(repeating: "m", count: count - 1)
            texts += [stem + "\0", stem + "a", stem + "z", "a" + stem, "z" + stem, stem + "\u{e9}"]
        }
        let names = texts.flatMap { [ByteString($0), ByteString(Array($0.utf8)), ByteString(ByteSlice(utf8: $0))] }
        let isRight = names.allSatisfy { left in
            names.allSatisfy {
                (left == $0) == (left.bytes == $0.bytes)
                    && (left < $0) == left.bytes.lexicographicallyPrecedes($0.bytes)
            }
        }
        #expect(isRight)
    }

    @Test func invalidBytesSurvive() {
        let (first, second) = (ByteString([0xfe]), ByteString([0xff]))
        let joined: ByteString = "a\(first)\(1)\(second)"
        #expect(joined.bytes == [0x61, 0xfe, 0x31, 0xff])
        #expect(first.description != second.description && first.validText == nil)
    }

    @Test func partsAreCutByBytes() {
        let text: ByteString = "a,\u{301}b,,\u{212a}"
        let parts: [ByteString] = ["a", "\u{301}b", "\u{212a}"]
        #expect(text.split(separator: ",") == parts)
        #expect(text.dropFirst(2).hasPrefix("\u{301}") && text.hasSuffix(",\u{212a}"))
        #expect(text.uppercased().lowercased() == text)
        #expect(text.clipped(to: 3) == "a," && text.prefix(3).count == 3)
    }

    @Test func membersOfJSONAreFoundByBytes() throws {
        let json = try JSONValue(parsing: "{\"\u{e9}\": 1, \"e\u{301}\": 2}")
        #expect(json["\u{e9}"]?.int == 1 && json["e\u{301}"]?.int == 2)
        #expect(JSONValue.string("\u{e9}") != JSONValue.string("e\u{301}"))
    }
}
