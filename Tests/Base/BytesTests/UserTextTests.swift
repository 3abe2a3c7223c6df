import HoldfastBytes
import Testing

@Suite struct UserTextTests {
    @Test(arguments: ["a\n\né", "a\r\n\r\né", "\u{feff}a\r\n\né"]) func linesAreTheSameOnEverySystem(_ text: String)
        throws
    {
        #expect(try UserText(ByteSlice(utf8: text)).lines == ["a", "", "é"])
    }

    @Test func onlyALineFeedEndsALine() throws {
        #expect(try UserText("a\u{85}b\u{2028}c\n\u{301}").lines == ["a\u{85}b\u{2028}c", "\u{301}"])
        let error = #expect(throws: TextError.self) { try UserText("\n# a comment\rauthorization = true").lines }
        #expect(error?.description.hasPrefix("line 2 has a lone carriage return") == true)
    }

    @Test(arguments: [[0xff, 0xfe, 0x23, 0], [0x23, 0, 0x0a, 0], [0x63, 0x61, 0x66, 0xe9]] as [[UInt8]])
    func otherEncodingsAreRefused(_ bytes: [UInt8]) {
        let error = #expect(throws: TextError.self) { try UserText(ByteSlice(bytes)) }
        #expect(error?.description.hasPrefix("not UTF-8") == true)
    }

    @Test func aValueLosesItsQuotesAndItsComment() throws {
        let cases = [
            (" roles ", "roles"), (#" "roles" # a claim"#, "roles"), ("'a \"b\"'", #"a "b""#), (" a\t#b", "a"),
            (#""/disk#1""#, "/disk#1"), (" # nothing", ""), (#"CN="a, b""#, #"CN="a, b""#), ("\u{a0}a\u{a0}", "a"),
            ("'“a”'", "“a”"),
        ]
        for (text, value) in cases {
            #expect(try SettingText.value(in: text) == value)
            #expect(try SettingText.value(in: " " + SettingText.written(value)) == value)
        }
    }

    @Test func aValueWithTwoReadingsIsRefused() {
        for text in [#" "roles"#, #" "a" "b""#, " “roles”", "#1"] {
            #expect(throws: TextError.self) { try SettingText.value(in: text) }
        }
        let reason = #expect(throws: TextError.self) { try SettingText.value(in: " /disk#1") }?.description ?? ""
        #expect(reason.contains(#""/disk#1""#) && reason.contains("'/disk'"))
    }

    @Test func listsTakeCommasAndSemicolons() throws {
        for list in ["/,my shop,é", "/; my shop; é;", #""/", "my shop", "é""#] {
            #expect(try SettingText.names(in: list) == ["/", "my shop", "é"])
        }
        for list in [#"["a", "b"]"#, "/ shop", "“a”, b"] {
            #expect(throws: TextError.self) { try SettingText.names(in: list) }
        }
        #expect(try SettingText.names(in: "my shop,") == ["my shop"])
        #expect(SettingText.words(in: "a:1, b:2 c:3;d:4\r") == ["a:1", "b:2", "c:3", "d:4"])
    }
}
