import HoldfastTestSupport
import Testing

@Suite struct FormatRuleTests {
    private let repository = Repository.current

    @Test func everyCodeAndArgumentHasALevel() throws {
        // No cluster at a released level has written these codes, and nothing may take their numbers.
        let retired = ["Command.Kind.testMark = 255"]
        let present = FormatRule.names(in: repository.files) + retired
        let differences = try FormatFiles.differences("codes", present: present)
        #expect(differences.isEmpty, Comment(rawValue: differences.joined(separator: "\n")))
    }

    /// A rule about levels has a name in `LevelRules`. The listed files carry levels, or convert the state.
    @Test func levelsAreComparedInFewFiles() {
        let allowed = [
            "ClusterLevel.swift", "ClusterLevel+Coding.swift", "LevelRules.swift", "BrokerState+Upgrade.swift",
            "Broker+Snapshot.swift", "Broker+Apply.swift", "Command+Coding.swift", "RepairedLog.swift",
        ]
        let sources = repository.files.filter { $0.path.hasPrefix("Sources/") && !$0.path.contains("/Simulation/") }
        let found = sources.filter {
            !allowed.contains(String($0.name)) && $0.codeLines.contains(where: Self.comparesLevel)
        }
        #expect(found.map(\.path) == [], "add a rule to LevelRules")
        #expect(["if level >= .second {", "broker.level == ClusterLevel.first"].allSatisfy(Self.comparesLevel))
    }

    private static func comparesLevel(_ text: String) -> Bool {
        let words = text.split { $0 == " " || $0 == "\n" }
        return zip(words, words.dropFirst()).contains { comparison, operand in
            guard ["<", "<=", "==", "!=", ">=", ">"].contains(comparison) else { return false }
            let name = operand.trimmingPrefix("ClusterLevel").dropFirst().prefix(while: \.isLetter)
            return ["migrated", "first", "second", "highest"].contains(name)
                && (operand.hasPrefix("ClusterLevel.") || text.contains("evel \(comparison) \(operand)"))
        }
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
