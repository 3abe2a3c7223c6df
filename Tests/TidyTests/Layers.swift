/// The module table of the architecture: who may import whom. Arrows point down only.
enum Layers {
    /// Consensus, state machine, formats and codecs: no clock, no randomness, no I/O, the same outputs on every node.
    static let pure: Set<String> = ["Raft", "Broker", "Records", "KafkaWire", "AMQPWire", "RocketMQWire"]

    /// Folders in `Sources` and `Tests` that group modules.
    static let folders: Set<Substring> = [
        "Base", "Core", "Services", "Protocols", "Kafka", "AMQP", "RocketMQ", "Programs", "System", "Simulation",
    ]

    private static let codecs: Set<String> = ["KafkaWire", "AMQPWire", "RocketMQWire"]
    private static let gateways: Set<String> = ["KafkaGateway", "AMQPGateway", "RocketMQGateway"]
    /// The modules between the node and its gateways.
    static let services: Set<String> = ["Operations", "QueueSessions", "LeaderProxy", "GatewayCore"]
    private static let cores: Set<String> = [
        "Bytes", "Ports", "Raft", "Records", "Broker", "LogStore", "Node", "Queues", "Access", "Bootstrap", "Backup",
        "Migration",
    ]

    /// The modules of a node's process, from the bottom up.
    static let program = [
        "AdminCore", "Configuration", "Listeners", "Monitoring", "Definitions", "AdminAPI", "ManagementAPI", "Server",
    ]
    private static let belowProgram = cores.union(services).union(["SystemIO", "Digests", "Reports"])

    private static func program(below module: String) -> [String] { program.prefix { $0 != module } }

    /// Our own modules that each module may import, by the names of their folders.
    static let own: [String: Set<String>] = [
        "CSystem": [],
        "WebUI": [],
        "CWebUIAccess": ["WebUI"],
        "CCommit": [],
        "CVersion": ["CCommit"],
        "CChecksum": [],
        "Bytes": ["CChecksum"],
        "Ports": ["Bytes"],
        "Raft": [],
        "Records": ["Bytes"],
        "NamePatterns": ["CPcre2"],
        "Digests": ["Bytes", "COpenSSL"],
        "Compression": ["Bytes", "Records", "CZlib", "CLz4", "CZstd", "CSnappy"],
        "Compaction": ["Bytes", "Records", "Compression"],
        "Broker": ["Bytes", "Records", "CInet"],
        "LogStore": ["Bytes", "Ports"],
        "Replication": ["Bytes", "Ports", "Raft", "LogStore"],
        "Node": [
            "Bytes", "Ports", "Raft", "Records", "Compression", "Compaction", "Broker", "LogStore", "Replication",
        ],
        "Backup": ["Bytes", "Ports", "Raft", "Records", "Compression", "Broker", "LogStore", "Replication", "Node"],
        "Bootstrap": ["Bytes", "Ports", "Raft", "LogStore", "Node"],
        "Migration": ["Bytes", "Ports", "LogStore", "Replication", "Node"],
        "Queues": ["Bytes", "Ports", "Records", "NamePatterns", "Compression", "Broker", "Node"],
        "Access": ["Bytes", "Ports", "Records", "NamePatterns", "Digests", "Broker", "Node"],
        "KafkaWire": ["Bytes", "Records"],
        "AMQPWire": ["Bytes", "Records"],
        "RocketMQWire": ["Bytes", "Records"],
        "Operations": ["Bytes", "Ports", "Records", "Compression", "Broker", "Node", "Queues", "Access"],
        "QueueSessions": ["Bytes", "Ports", "Records", "Broker", "Node", "Queues", "Access", "Operations"],
        "LeaderProxy": [
            "Bytes", "Ports", "Records", "Compression", "Broker", "Node", "Queues", "Access", "Operations",
            "QueueSessions",
        ],
        "GatewayCore": [
            "Bytes", "Ports", "Records", "NamePatterns", "Digests", "Broker", "Node", "Queues", "Access", "Operations",
            "QueueSessions", "LeaderProxy",
        ],
        "KafkaGateway": services.union([
            "KafkaWire", "Bytes", "Ports", "Records", "NamePatterns", "Digests", "Broker", "Node", "Queues", "Access",
        ]),
        "AMQPMessages": ["AMQPWire", "Bytes", "Records", "Broker", "Queues"],
        "AMQPGateway": services.union([
            "AMQPWire", "AMQPMessages", "Bytes", "Ports", "Records", "Broker", "Node", "Queues", "Access",
        ]),
        "RocketMQGateway": services.union([
            "RocketMQWire", "Bytes", "Ports", "Records", "Digests", "Compression", "Broker", "Node", "Queues", "Access",
        ]),
        "SystemIO": ["CSystem", "COpenSSL", "Digests", "Bytes", "Ports"],
        "ObjectStorage": ["CCurl", "COpenSSL", "SystemIO", "Digests", "Bytes", "Ports"],
        "HTTP2": ["CNghttp2", "RocketMQWire", "Bytes"],
        "ClientSockets": ["HTTP2", "SystemIO", "GatewayCore", "Access", "Node", "Ports", "Bytes"],
        "Reports": ["Bytes"],
        "AdminCore": belowProgram,
        "Configuration": belowProgram.union(gateways).union([
            "AMQPMessages", "AdminCore", "NamePatterns", "ClientSockets", "ObjectStorage",
        ]),
        "Listeners": belowProgram.union(program(below: "Listeners")).union(["NamePatterns", "ClientSockets"]),
        "Monitoring": belowProgram.union(program(below: "Monitoring")).union(["ClientSockets"]),
        "Definitions": belowProgram.union(program(below: "Definitions")),
        "AdminAPI": belowProgram.union(program(below: "AdminAPI")).union([
            "KafkaGateway", "AMQPGateway", "Compression", "CWebUIAccess",
        ]),
        "ManagementAPI": belowProgram.union(program(below: "ManagementAPI")).union([
            "AMQPGateway", "AMQPWire", "NamePatterns",
        ]),
        "Server": belowProgram.union(program(below: "Server")).union(["ObjectStorage"]),
        "CPosix": [],
        "HoldfastClient": codecs.union(["CPosix", "COpenSSL", "Digests", "Compression", "Bytes", "Records"]),
        "Spool": cores.union(codecs).union(gateways).union(services).union([
            "AMQPMessages", "Compression", "SystemIO", "Configuration", "Server", "HoldfastClient", "Reports",
        ]),
        "SimulatedIO": ["Bytes", "Ports", "LogStore"],
        "TestCluster": [
            "Bytes", "Ports", "Raft", "LogStore", "Node", "Queues", "Backup", "AMQPMessages", "SimulatedIO",
        ],
        "TestGateways": [
            "Bytes", "Ports", "Broker", "Node", "Access", "GatewayCore", "KafkaWire", "RocketMQWire", "TestCluster",
        ],
        "Simulator": cores.union(codecs).union(gateways).union(services).union([
            "Compression", "SimulatedIO", "TestGateways",
        ]),
        "SpoolSimulator": cores.union(codecs).union(gateways).union(services).union([
            "SimulatedIO", "Simulator", "Configuration", "Spool", "HoldfastClient", "SystemIO", "Reports",
            "KafkaImport", "Digests", "COpenSSL", "Compression",
        ]),
        "KafkaImport": ["Bytes", "Records", "Compression", "KafkaWire", "HoldfastClient"],
        "CLICore": codecs.union([
            "Digests", "HoldfastClient", "KafkaImport", "NamePatterns", "SystemIO", "Records", "Reports", "Bytes",
            "ObjectStorage",
        ]),
        "CLI": cores.union(codecs).union([
            "CLICore", "Compression", "Configuration", "AdminAPI", "Server", "Spool", "SystemIO", "HoldfastClient",
            "ObjectStorage", "Reports", "CVersion", "Access",
        ]),
        "holdfast": ["CLI", "CLICore"],
        "holdfast-devtools": [
            "Bytes", "Ports", "Records", "Raft", "LogStore", "Broker", "CLICore", "Simulator", "SpoolSimulator", "Node",
            "SystemIO", "HoldfastClient",
        ],
    ]

    /// Modules that may call the operating system.
    static let withSystem: Set<String> = [
        "SystemIO", "ObjectStorage", "AdminCore", "Configuration", "ManagementAPI", "Server", "CLICore", "CLI",
    ]

    /// Names of the modules that the files in the folder `module` may import. Our own have the prefix `Holdfast`.
    static func mayImport(_ module: String) -> Set<String> {
        var allowed = Set(own[module, default: []].map { $0.hasPrefix("Holdfast") ? $0 : "Holdfast" + $0 })
        if !pure.contains(module) { allowed.insert("Synchronization") }
        if withSystem.contains(module) { allowed.insert("Glibc") }
        return allowed
    }
}
