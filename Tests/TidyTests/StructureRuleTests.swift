import Testing

/// Each rule of `StructureRule` rejects a hand-made bad sample and accepts a good one beside it.
@Suite struct StructureRuleTests {
    private func file(_ text: String, _ path: String = "Node/A.swift") -> SourceFile {
        SourceFile(path: "Sources/" + path, text: text)
    }

    private func block(_ header: String, lines: Int) -> String {
        header + " {" + String(repeating: "\n", count: lines - 1) + "}\n"
    }

    @Test(arguments: [
        ("var a = 0, b = 0", 2), ("var a = 0,\n b = 0", 2), ("var (a, b) = (0, 0)", 2), ("let a, b: Int", 2),
        ("private(set) lazy var a = { 1 }()", 1), ("var a: Int {\n didSet { f() } }", 1), ("var a = 0; let b = 1", 2),
        ("var a: Pair<Int, (Int, Int)>", 1), ("var a: Result<Int, any Error>", 1), ("let a = f(b, c)", 1),
        ("var a: Int { 1 }", 0), ("static let a = 1", 0), ("func f() { var a = 0 }", 0), ("struct B { var a = 0 }", 0),
    ])
    func storedPropertiesAreCounted(members: String, count: Int) {
        #expect(TypeBlock.all(in: file("final class A: P {\n\(members)\n}").tokens).first?.storedProperties == count)
    }

    @Test func aTypeHasFewStoredProperties() {
        func violations(_ name: String, _ count: Int) -> Int {
            let members = (0..<count).map { "var a\($0) = 0\n" }.joined()
            return StructureRule.checkStoredProperties(file("struct \(name) {\n\(members)}")).count
        }
        #expect(violations("A", 26) == 1)
        #expect(violations("A", 25) == 0)
        #expect(violations("NodeSettings", 26) == 0)
        #expect(violations("Raft", 26) == 0)
    }

    @Test func theLinesOfATypeAreCountedOverItsExtensions() {
        func violations(_ text: String, _ path: String, name: String = "A") -> Int {
            StructureRule.checkTypeLines([file(block("struct " + name, lines: 600)), file(text, path)]).count
        }
        #expect(violations(block("extension A: P", lines: 601), "Node/B.swift") == 1)
        #expect(violations("import HoldfastNode\n" + block("extension A", lines: 601), "Server/B.swift") == 1)
        #expect(violations(block("extension A", lines: 600), "Node/B.swift") == 0)
        #expect(violations(block("struct A", lines: 601), "Server/B.swift") == 0)
        #expect(violations(block("extension Command", lines: 601), "Node/B.swift", name: "Command") == 0)
    }

    @Test func aFolderHasFewFiles() {
        let files = (0..<30).map { file("", "Node/A\($0).swift") }
        #expect(StructureRule.checkFolders(files + [file("", "Node/B.swift")]).count == 1)
        #expect(StructureRule.checkFolders(files + [file("", "Node/Queues/B.swift")]).isEmpty)
    }

    @Test(arguments: [
        "a * 1_000_000", "a / 1000", "Double(a) / 1e9", "60_000 * a", "a % 3_600", "a *= 86_400", "1000.0 * a",
        "a\n    / 1_000", "\"\\(a / 60) min\"",
    ])
    func unitsOfTimeAreConvertedInOneFile(text: String) {
        #expect(StructureRule.checkTimeUnits(file(text)).count == 1)
        #expect(StructureRule.checkTimeUnits(file(text, "Bytes/Time.swift")).isEmpty)
    }

    @Test(arguments: ["let limit = 1_000", "Duration.seconds(60) / 2", "a * 1024", "1...1_000_000", "// a * 1000"])
    func otherNumbersAreAccepted(text: String) {
        #expect(StructureRule.checkTimeUnits(file(text)).isEmpty)
    }

    @Test func proposalsHaveOneCaller() {
        let call = "raft.propose(entry)"
        #expect(StructureRule.checkProposals([file(call), file("replica." + call, "Server/A.swift")]).count == 2)
        #expect(StructureRule.checkProposals([file("leader.propose(entry)")]).count == 1)
        #expect(StructureRule.checkProposals([file(call), file(call, "Raft/A.swift")]).isEmpty)
    }

    @Test(arguments: ["replica.raft.term", "let log = 1", "replica.admission?.term"])
    func gatewaysDoNotReachIntoTheNode(text: String) {
        #expect(StructureRule.checkGateway(file(text, "KafkaGateway/A.swift")).count == 1)
        #expect(StructureRule.checkGateway(file(text, "GatewayCore/A.swift")).count == 1)
        #expect(StructureRule.checkGateway(file("logger.info(\"log\") // " + text, "GatewayCore/A.swift")).isEmpty)
        #expect(StructureRule.checkGateway(file(text)).isEmpty)
    }

    @Test(arguments: ["let kafkaPort = 1", "AMQPSettings()", "import HoldfastMQTTWire", "name == \"RocketMQ\""])
    func theServerNamesProtocolsInOneFolder(text: String) {
        #expect(StructureRule.checkServer(file(text, "Server/A.swift")).count == 1)
        #expect(StructureRule.checkServer(file(text, "Server/Protocols/A.swift")).isEmpty)
        let prose = "import HoldfastGatewayCore\nlet help = \"port for Kafka\" // " + text
        #expect(StructureRule.checkServer(file(prose, "Server/A.swift")).isEmpty)
    }
}
