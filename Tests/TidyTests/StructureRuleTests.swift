import Testing

/// Each rule of `StructureRule` rejects a hand-made bad sample and accepts a good one beside it.
@Suite struct StructureRuleTests {
    private func file(_ text: String, _ path: String = "Node/A.swift") -> SourceFile {
        SourceFile(path: "Sources/" + path, text: text)
    }

    @Test(arguments: [
        "a * 1_000_000", "a / 1000", "Double(a) / 1e9", "60_000 * a", "a % 3_600", "a *= 86_400", "1000.0 * a",
        "a\n    / 1_000", "\"\\(a / 60) min\"",
    ])
    func unitsOfTimeAreConvertedInOneFile(text: String) {
        #expect(StructureRule.checkTimeUnits(file(text)).count == 1)
        #expect(StructureRule.checkTimeUnits(file(text, "Base/Bytes/Time.swift")).isEmpty)
    }

    @Test(arguments: ["let limit = 1_000", "Duration.seconds(60) / 2", "a * 1024", "1...1_000_000", "// a * 1000"])
    func otherNumbersAreAccepted(text: String) {
        #expect(StructureRule.checkTimeUnits(file(text)).isEmpty)
    }

    @Test func proposalsHaveOneCaller() {
        let call = "raft.propose(entry)"
        #expect(
            StructureRule.checkProposals([file(call), file("replica." + call, "Programs/Server/A.swift")]).count == 2)
        #expect(StructureRule.checkProposals([file("leader.propose(entry)")]).count == 1)
        #expect(StructureRule.checkProposals([file(call), file(call, "Raft/A.swift")]).isEmpty)
    }

    @Test(arguments: ["replica.raft.term", "let log = 1", "replica.admission?.term"])
    func gatewaysDoNotReachIntoTheNode(text: String) {
        #expect(StructureRule.checkGateway(file(text, "Protocols/Kafka/KafkaGateway/A.swift")).count == 1)
        #expect(StructureRule.checkGateway(file(text, "GatewayCore/A.swift")).count == 1)
        #expect(StructureRule.checkGateway(file("logger.info(\"log\") // " + text, "GatewayCore/A.swift")).isEmpty)
        #expect(StructureRule.checkGateway(file(text)).isEmpty)
    }

    @Test(arguments: [
        "hub.broker.topics", "session.replica.broker", "gateway?.broker", "link.hub\n    .broker", "var state: Broker",
        "hub.proposer.propose([command])", "replica.leader?.term", "func store(on leader: Leader)",
        "leader.admit(batch)",
        "replica.reader.locate(key)", "TimestampLookup(replica)", "RangeReader.Stretch", "let a: SubscriptionManager",
        "let a: QueueManager", "try hub.subscriptions.manager()", "hub.users.permissions(of: name)",
    ])
    func gatewaysReachTheStateOnlyThroughPermissions(text: String) {
        for module in ["KafkaGateway", "AMQPGateway", "RocketMQGateway"] {
            #expect(StructureRule.checkGateway(file(text, module + "/A.swift")).count == 1)
        }
        #expect(StructureRule.checkGateway(file(text, "GatewayCore/A.swift")).isEmpty)
        #expect(StructureRule.checkGateway(file(text, "Programs/Server/A.swift")).isEmpty)
    }

    @Test(arguments: [
        "import HoldfastBroker", "ConfigResource.broker", "let broker = node.id", "permissions.view.topic(named: name)",
        "let error: BrokerError", "replica.isLeader", "replica.leaderID", "response.leader", "level = .leader",
        "pulls.reader.read(key)", "link.permissions", "hub.submit(commands, for: permissions)", "// hub.broker",
        "authenticator.admit(request)",
    ])
    func theWordsOfProtocolsAreAccepted(text: String) {
        #expect(StructureRule.checkGateway(file(text, "Protocols/Kafka/KafkaGateway/A.swift")).isEmpty)
    }

    @Test(arguments: ["var next: UnsafeMutableRawPointer", "next.storeBytes(of: 1)", "slice.storage.bytes[0] = 1"])
    func parsersWriteOnlyCheckedMemory(text: String) {
        #expect(StructureRule.checkMemoryWrites(file(text, "RocketMQWire/A.swift")).count == 1)
        #expect(StructureRule.checkMemoryWrites(file(text, "Base/Bytes/ByteWriter.swift")).isEmpty)
    }

    @Test func reportsAreTyped() {
        #expect(StructureRule.checkReports(file(#"queue["ready"]?.int"#, "Programs/CLICore/A.swift")).count == 1)
        #expect(StructureRule.checkReports(file("queue.ready", "Programs/CLICore/A.swift")).isEmpty)
    }

    @Test func onlyTheCoreMakesPermissions() {
        let call = "hub.authorizer.permissions(of: client)"
        for module in ["AMQPGateway", "Server", "Simulator"] {
            #expect(StructureRule.checkPermissions(file(call, module + "/A.swift")).count == 1)
        }
        #expect(StructureRule.checkPermissions(file(call, "GatewayCore/A.swift")).isEmpty)
        #expect(
            StructureRule.checkPermissions(file("hub.authorizer.nodePermissions", "Programs/Server/A.swift")).isEmpty)
    }

    @Test func theCoreKeepsItsLayers() {
        #expect(ImportRule.check(file("import HoldfastBroker", "Core/Replication/A.swift")).count == 1)
        #expect(ImportRule.check(file("import HoldfastBackup", "Core/Node/A.swift")).count == 1)
        #expect(StructureRule.checkReplicaParts(file("replica.storage.log", "Core/Queues/A.swift")).count == 1)
        #expect(StructureRule.checkReplicaParts(file("replica.storage.log", "Core/Backup/A.swift")).isEmpty)
        #expect(StructureRule.checkSpools(file("settings.isSpool", "Core/Node/A.swift")).count == 1)
        #expect(StructureRule.checkSpools(file("settings.isSpool", "Programs/Server/A.swift")).isEmpty)
    }

    @Test func theListHasExactlyTheFilesThatUseThePermissionsOfTheNode() {
        let (use, path) = ("hub.authorizer.nodePermissions", "Protocols/Kafka/KafkaGateway/A.swift")
        let listed = ["Sources/" + path: "timeouts"]
        #expect(StructureRule.checkNodePermissions([file(use, path)], listed: listed).isEmpty)
        #expect(StructureRule.checkNodePermissions([file(use, "GatewayCore/A.swift")], listed: [:]).isEmpty)
        #expect(StructureRule.checkNodePermissions([file(use, path)], listed: [:]).map(\.line) == [1])
        #expect(StructureRule.checkNodePermissions([file("// " + use, path)], listed: listed).map(\.line) == [0])
    }

    @Test(arguments: ["let kafkaPort = 1", "AMQPSettings()", "import HoldfastMQTTWire", "name == \"RocketMQ\""])
    func theServerNamesProtocolsInOneFolder(text: String) {
        #expect(StructureRule.checkServer(file(text, "Programs/Server/A.swift")).count == 1)
        #expect(StructureRule.checkServer(file(text, "Programs/Configuration/Protocols/A.swift")).isEmpty)
        #expect(StructureRule.checkServer(file(text, "Programs/Monitoring/A.swift")).count == 1)
        let prose = "import HoldfastGatewayCore\nlet help = \"port for Kafka\" // " + text
        #expect(StructureRule.checkServer(file(prose, "Programs/Server/A.swift")).isEmpty)
    }
}
