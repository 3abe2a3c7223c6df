/// Rules that keep each concern in one place.
enum StructureRule {
    /// The only file that may convert units of time by a number.
    private static let timeFile = "Sources/Base/Bytes/Time.swift"
    /// Ratios between units of time, from nanoseconds to days.
    private static let timeFactors: Set<Double> = [
        60, 1_440, 3_600, 86_400, 1e3, 60e3, 3_600e3, 86_400e3, 1e6, 60e6, 3_600e6, 86_400e6, 1e9, 60e9, 3_600e9,
        86_400e9,
    ]
    private static let protocols = ["kafka", "amqp", "rocketmq"]
    /// The list of protocols with their settings, the admin API's views of single protocols, and RabbitMQ's HTTP API.
    private static let protocolPaths = [
        "Sources/Programs/Configuration/Protocols/", "Sources/Programs/AdminAPI/Protocols/",
        "Sources/Programs/ManagementAPI/",
    ]
    /// Names by which a gateway would read or change the state without a permission check.
    private static let uncheckedNames: Set<String> = [
        "Broker", "Leader", "propose", "TimestampLookup", "RangeReader", "SubscriptionManager", "QueueManager",
        "appendUnchecked",
    ]
    /// Like `uncheckedNames`, for members with their receivers. Alone, these words have other meanings in protocols.
    private static let uncheckedMembers: Set<String> = [
        "hub.broker", "replica.broker", "gateway.broker", "replica.leader", "replica.reader", "subscriptions.manager",
        "leader.admit", "users.permissions",
    ]
    /// Parts of the paths of the parsers outside codecs, gateways and services.
    private static let otherParsers = [
        "/Records/", "/Core/Queues/", "/SystemIO/HTTP/", "/JSONParser", "/ByteReader", "/Admin", "/ManagementAPI/",
        "/Definitions/",
    ]
    private static let uncheckedWrites: Set<String> = [
        "storeBytes", "copyMemory", "initializeMemory", "assumingMemoryBound", "unsafeUninitializedCapacity",
        "withUnsafeTemporaryAllocation", "storage.bytes", "memcpy",
    ]
    /// Parts of the paths of the files that read JSON or field tables from users, or in RabbitMQ's form.
    private static let readersOfInput = [
        "/Definitions/", "/ManagementAPI/", "/MembershipRequest", "/MessageInput", "/AMQPConfiguration+Messages",
    ]
    /// Files of gateways that may use `nodePermissions`, each with the work that no client has requested.
    static let usersOfNodePermissions: [String: String] = [
        "Sources/Protocols/Kafka/KafkaGateway/Groups/GroupCoordinator.swift":
            "loads groups, and stores their members and assignments",
        "Sources/Protocols/Kafka/KafkaGateway/Groups/OffsetsPublisher.swift":
            "copies all offsets into an internal topic",
        "Sources/Protocols/Kafka/KafkaGateway/KafkaGateway+Reports.swift":
            "makes metrics and reports, which the admin port filters",
        "Sources/Protocols/RocketMQ/RocketMQGateway/Consuming/LockKeeper.swift":
            "counts all locks, and frees those that expire",
        "Sources/Protocols/RocketMQ/RocketMQGateway/Consuming/MemberDirectory.swift":
            "finds the protocol that a group belongs to",
        "Sources/Protocols/RocketMQ/RocketMQGateway/Monitoring/RocketMQGateway+Groups.swift":
            "makes reports for the admin port",
        "Sources/Protocols/RocketMQ/RocketMQGateway/Topics/Topics.swift": "creates and writes the topics of groups",
    ]

    /// Finds a ratio between units of time as a factor or divisor. Where it is no time, give the number a name.
    static func checkTimeUnits(_ file: SourceFile) -> [Violation] {
        guard file.module != nil, file.path != timeFile else { return [] }
        let tokens = file.tokens.filter { $0.text != "\n" }
        return tokens.indices.compactMap { index in
            let text = tokens[index].text
            guard text.first?.isNumber == true, let number = Double(text.filter { $0 != "_" }),
                timeFactors.contains(number)
            else { return nil }
            let before = tokens.text(at: index - (tokens.text(at: index - 1) == "=" ? 2 : 1))
            var next = index + 1
            if tokens.text(at: next) == ".", tokens.text(at: next + 1) == "0" { next += 2 }
            if tokens.text(at: next) == "&" { next += 1 }
            guard [before, tokens.text(at: next)].contains(where: ["*", "/", "%"].contains) else { return nil }
            return file.violation(tokens[index].line, "time", "\(text) as a factor: use Duration or TimeUnit")
        }
    }

    /// Outside its own module, `raft.propose` has exactly one caller.
    static func checkProposals(_ files: [SourceFile]) -> [Violation] {
        let calls = files.filter { $0.module != nil && $0.module != "Raft" }.flatMap { file in
            let tokens = file.tokens.filter { !["\n", "?", "!"].contains($0.text) }
            return tokens.indices.filter {
                tokens[$0].text == "raft" && tokens.text(at: $0 + 1) == "." && tokens.text(at: $0 + 2) == "propose"
            }.map { file.violation(tokens[$0].line, "propose", "one of several callers of raft.propose") }
        }
        if calls.isEmpty { return [Violation(path: "Sources", line: 0, rule: "propose", words: "no caller found")] }
        return calls.count == 1 ? [] : calls
    }

    /// `Node` exports all of `Replication`, but only `Node` and `Backup` may use the inner parts of a replica.
    static func checkReplicaParts(_ file: SourceFile) -> [Violation] {
        guard let module = file.module, !["Replication", "Node", "Backup"].contains(module) else { return [] }
        let parts: Set = ["RaftReplica", "RaftLeader", "replica.storage", "replica.context"]
        return (file.tokens + members(in: file)).filter { parts.contains($0.text) }.map {
            file.violation($0.line, "replica", "names `\($0.text)`: use the members of `Replica` and `Leader`")
        }
    }

    /// The code in `Sources/Core` does not know spools. A setting names its effect, and `configureForSpool` sets it.
    static func checkSpools(_ file: SourceFile) -> [Violation] {
        guard file.isSwift, file.path.hasPrefix("Sources/Core/") else { return [] }
        return file.tokens.filter { $0.isWord && $0.text.lowercased().contains("spool") }.map {
            file.violation($0.line, "spool", "names `\($0.text)`: add a setting that names the effect")
        }
    }

    /// Gateways use the node's operations, and not the parts behind them. They reach the state only through
    /// `Permissions`.
    static func checkGateway(_ file: SourceFile) -> [Violation] {
        guard let module = file.module, module.hasSuffix("Gateway") || Layers.services.contains(module) else {
            return []
        }
        let found = file.tokens.filter { ["raft", "log", "admission"].contains($0.text) }.map {
            file.violation($0.line, "gateway", "names `\($0.text)`")
        }
        guard !Layers.services.contains(module) else { return found }
        let unchecked =
            file.tokens.filter { uncheckedNames.contains($0.text) }
            + members(in: file).filter { uncheckedMembers.contains($0.text) }
        return found
            + unchecked.map {
                file.violation($0.line, "gateway", "names `\($0.text)`: use a grant, `submit` or `permissions.view`")
            }
    }

    /// Only `Layers.services` make `Permissions` from an identity, because they know who has logged in.
    static func checkPermissions(_ file: SourceFile) -> [Violation] {
        guard let module = file.module, module != "Access", !Layers.services.contains(module) else { return [] }
        return members(in: file).filter { $0.text == "authorizer.permissions" }.map {
            file.violation(
                $0.line, "permissions", "only the services below the gateways may call `authorizer.permissions`")
        }
    }

    /// The programs read their own JSON through `Report`, and not by string.
    static func checkReports(_ file: SourceFile) -> [Violation] {
        guard file.isSwift, file.path.hasPrefix("Sources/Programs/"),
            !readersOfInput.contains(where: file.path.contains)
        else { return [] }
        let lookups = ["int", "text", "name", "flag", "elements"].map { "\"]?." + $0 }
        return file.lines.enumerated().filter { _, line in line.contains("?") && lookups.contains { line.contains($0) }
        }.map {
            file.violation($0.offset + 1, "report", "looks a field up by string: declare it in `Reports`")
        }
    }

    /// Code that handles client input writes memory only through arrays, `ByteWriter` and `OutputRawSpan`.
    static func checkMemoryWrites(_ file: SourceFile) -> [Violation] {
        guard let module = file.module,
            module.hasSuffix("Wire") || module.hasSuffix("Gateway") || Layers.services.contains(module)
                || otherParsers.contains(where: file.path.contains)
        else { return [] }
        let found =
            file.tokens.filter { $0.text.containsASCII("UnsafeMutable") || uncheckedWrites.contains($0.text) }
            + members(in: file).filter { uncheckedWrites.contains($0.text) }
        return found.map { file.violation($0.line, "memory", "`\($0.text)` is unchecked: use `ByteWriter`") }
    }

    /// A gateway uses `nodePermissions` in exactly the `listed` files.
    static func checkNodePermissions(_ files: [SourceFile], listed: [String: String] = usersOfNodePermissions)
        -> [Violation]
    {
        let uses = files.filter { $0.module?.hasSuffix("Gateway") == true }.flatMap { file in
            file.tokens.filter { $0.text == "nodePermissions" }.map {
                file.violation(
                    $0.line, "permissions", "use the client's permissions, or add the file to `usersOfNodePermissions`")
            }
        }
        let needless = Set(listed.keys).subtracting(uses.map(\.path)).sorted().map {
            Violation(
                path: $0, line: 0, rule: "permissions", words: "remove this needless entry of `usersOfNodePermissions`")
        }
        return uses.filter { listed[$0.path] == nil } + needless
    }

    /// Each use of a member whose receiver is a name, as one token such as "hub.broker".
    private static func members(in file: SourceFile) -> [Token] {
        let tokens = file.tokens.filter { !["\n", "?", "!"].contains($0.text) }
        return tokens.indices.dropFirst(2).filter { tokens[$0 - 1].text == "." && tokens[$0 - 2].isWord }.map {
            Token(text: "\(tokens[$0 - 2].text).\(tokens[$0].text)", line: tokens[$0].line, isWord: false)
        }
    }

    /// Outside `protocolPaths`, the modules of `Layers.program` name a protocol only in comments and in longer texts.
    static func checkServer(_ file: SourceFile) -> [Violation] {
        guard let module = file.module, Layers.program.contains(module), file.isSwift,
            !protocolPaths.contains(where: file.path.hasPrefix)
        else { return [] }
        var found = file.tokens.indices.compactMap { index -> Violation? in
            let token = file.tokens[index]
            let isImport =
                file.tokens.text(at: index - 1) == "import"
                && (token.text.hasSuffix("Gateway") || token.text.hasSuffix("Wire"))
            let word = token.text.lowercased()
            guard isImport || (token.isWord && protocols.contains { word.contains($0) }) else { return nil }
            return file.violation(token.line, "protocol", "names `\(token.text)`")
        }
        for (index, line) in file.lines.enumerated() where line.contains("\"") {
            let code = line[..<(line.firstRange(of: "// ")?.lowerBound ?? line.endIndex)].lowercased()
            for name in protocols where code.contains("\"\(name)\"") {
                found.append(file.violation(index + 1, "protocol", "has the literal \"\(name)\""))
            }
        }
        return found
    }
}
