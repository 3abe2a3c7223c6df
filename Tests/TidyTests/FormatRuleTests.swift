import HoldfastTestSupport
import Testing

@Suite struct FormatRuleTests {
    private let repository = Repository.current

    @Test func everyCodeAndArgumentHasALevel() throws {
        let differences = try FormatFiles.differences("codes", present: FormatRule.names(in: repository.files))
        #expect(differences.isEmpty, Comment(rawValue: differences.joined(separator: "\n")))
    }

    @Test func everyCallHasGoldenSamples() throws {
        let test = try #require(repository.files.first { $0.name == "MessageFormatTests.swift" })
        let sampled = Set(test.tokens.map(\.text))
        let calls = FormatRule.names(in: repository.files).filter { $0.hasPrefix("call ") }
        let missing = calls.filter { !sampled.contains(String($0.split(separator: " ")[1])) }
        #expect(calls.count > 30 && missing.isEmpty, "add these to \(test.name)")
    }

    @Test func allKindsOfCodesAreFound() {
        let text = """
            extension Order {
                private enum Tag: UInt8, BinaryCodable {
                    case open = 4
                    case close, cancel

                    var isFinal: Bool {
                        switch self {
                        case .open: false
                        default: true
                        }
                    }
                }
            }
            enum Reply {
                case done(count: Int, limit: Int), failed
            }
            extension Reply: BinaryCodable {}
            enum Step { case first }
            struct Marks: OptionSet {
                static let seen = Marks(rawValue: 1 << 2)
            }
            struct PingCall: LeaderCall {
                static let id: CallID = 7
                var age: Int { arguments["x-max-age"] }
            }
            """
        let names = FormatRule.names(in: [SourceFile(path: "Sources/Core/Broker/Order.swift", text: text)])
        #expect(
            names == [
                "Order.Tag.open = 4", "Order.Tag.close = 5", "Order.Tag.cancel = 6", "Reply.done", "Reply.failed",
                "Marks.seen = 1<<2", "call PingCall = 7", "argument x-max-age",
            ])
    }
}
