// swift-tools-version: 6.2
import PackageDescription

// The modules, by their folder in Sources. A module names only its nearest dependencies, and also gets all of theirs.
// Tests/TidyTests/Layers.swift says which of these it may import. The architecture page shows this table.
let modules: KeyValuePairs<String, [Target]> = [
    "Base": [
        .target(name: "Bytes", dependencies: ["CChecksum"]),
        .target(name: "Ports", dependencies: ["Bytes"]),
        .target(name: "Records", dependencies: ["Bytes"]),
        .target(name: "Compression", dependencies: ["Records", "CZlib", "CLz4", "CSnappy", "CZstd"]),
        .target(name: "Digests", dependencies: ["Bytes", "COpenSSL"]),
        .target(name: "NamePatterns", dependencies: ["CPcre2"]),
    ],
    "Core": [
        .target(name: "Raft"),
        .target(name: "LogStore", dependencies: ["Ports"]),
        .target(name: "Broker", dependencies: ["Records"]),
        .target(name: "Compaction", dependencies: ["Compression"]),
        .target(name: "Node", dependencies: ["Raft", "LogStore", "Broker", "Compaction"]),
        .target(name: "Founding", dependencies: ["Node"]),
        .target(name: "Queues", dependencies: ["NamePatterns", "Node"]),
    ],
    "Services": [
        .target(name: "Access", dependencies: ["Digests", "NamePatterns", "Node"]),
        .target(name: "LeaderProxy", dependencies: ["QueueSessions"]),
        .target(name: "Operations", dependencies: ["Queues", "Access"]),
        .target(name: "QueueSessions", dependencies: ["Operations"]),
        .target(name: "GatewayCore", dependencies: ["LeaderProxy"]),
    ],
    "Protocols/Kafka": [
        .target(name: "KafkaWire", dependencies: ["Records"]),
        .target(name: "KafkaGateway", dependencies: ["GatewayCore", "KafkaWire"]),
    ],
    "Protocols/AMQP": [
        .target(name: "AMQPWire", dependencies: ["Records"]),
        .target(name: "AMQPGateway", dependencies: ["GatewayCore", "AMQPWire"]),
    ],
    "Protocols/RocketMQ": [
        .target(name: "RocketMQWire", dependencies: ["Bytes"]),
        .target(name: "HTTP2", dependencies: ["RocketMQWire", "CNghttp2"]),
        .target(name: "RocketMQGateway", dependencies: ["GatewayCore", "RocketMQWire"]),
    ],
    "Programs": [
        .target(name: "ClientSockets", dependencies: ["GatewayCore", "HTTP2", "SystemIO"]),
        .target(name: "AdminAPI", dependencies: ["Definitions", "CPageAccess"]),
        .target(name: "ManagementAPI", dependencies: ["AdminAPI"]),
        .target(name: "WebPage", exclude: ["files"]),
        .target(name: "AdminCore", dependencies: ["GatewayCore", "SystemIO"]),
        .target(
            name: "Configuration",
            dependencies: [
                "KafkaGateway", "AMQPGateway", "RocketMQGateway", "ClientSockets", "AdminCore", "ObjectStorage",
            ]),
        .target(name: "Listeners", dependencies: ["Configuration"]),
        .target(name: "Monitoring", dependencies: ["Founding", "Listeners"]),
        .target(name: "Definitions", dependencies: ["Monitoring"]),
        .target(name: "Server", dependencies: ["ManagementAPI"]),
        .target(name: "Spool", dependencies: ["Server", "HoldfastClient"]),
        .target(name: "CLICore", dependencies: ["SystemIO", "HoldfastClient"]),
        .target(name: "CLI", dependencies: ["Spool", "CLICore"]),
        .executableTarget(name: "holdfast", dependencies: ["CLI"]),
    ],
    "System": [
        .target(name: "SystemIO", dependencies: ["Ports", "Digests", "CSystem"]),
        .target(name: "ObjectStorage", dependencies: ["SystemIO", "CCurl"]),
        .target(name: "CSystem"),
        .target(name: "CPosix"),
        .target(name: "CChecksum"),
        .target(name: "CPageAccess", dependencies: ["WebPage"]),
        .systemLibrary(
            name: "COpenSSL", pkgConfig: "openssl", providers: [.apt(["libssl-dev"]), .brew(["openssl@3"])]),
        .systemLibrary(name: "CCurl", providers: [.apt(["libcurl4-openssl-dev"])]),
        .systemLibrary(name: "CNghttp2", providers: [.apt(["libnghttp2-dev"])]),
        .systemLibrary(name: "CPcre2", providers: [.apt(["libpcre2-dev"])]),
        .systemLibrary(name: "CZlib", pkgConfig: "zlib", providers: [.apt(["zlib1g-dev"]), .brew(["zlib"])]),
        .systemLibrary(name: "CLz4", pkgConfig: "liblz4", providers: [.apt(["liblz4-dev"]), .brew(["lz4"])]),
        .systemLibrary(name: "CSnappy", pkgConfig: "snappy", providers: [.apt(["libsnappy-dev"]), .brew(["snappy"])]),
        .systemLibrary(name: "CZstd", pkgConfig: "libzstd", providers: [.apt(["libzstd-dev"]), .brew(["zstd"])]),
    ],
    "Simulation": [
        .target(name: "SimulatedIO", dependencies: ["LogStore"]),
        .target(
            name: "Simulator",
            dependencies: ["Founding", "KafkaGateway", "AMQPGateway", "RocketMQGateway", "SimulatedIO"]),
        .target(name: "SpoolSimulator", dependencies: ["Spool", "Simulator"]),
        .executableTarget(name: "holdfast-devtools", dependencies: ["CLICore", "SpoolSimulator"]),
    ],
    "": [
        .target(name: "HoldfastClient", dependencies: ["Compression", "Digests", "KafkaWire", "AMQPWire", "CPosix"])
    ],
]

let tests: [Target] = [
    .target(name: "TestSupport", dependencies: ["Records"], path: "Tests/TestSupport"),
    .testTarget(name: "BytesTests", dependencies: ["TestSupport"]),
    .testTarget(name: "RaftTests", dependencies: ["Raft", "TestSupport"], exclude: ["Scripts"]),
    .testTarget(name: "RecordsTests", dependencies: ["TestSupport"]),
    .testTarget(name: "NamePatternsTests", dependencies: ["NamePatterns"]),
    .testTarget(name: "DigestsTests", dependencies: ["Digests"]),
    .testTarget(name: "CompactionTests", dependencies: ["Compaction", "TestSupport"]),
    .testTarget(name: "CompressionTests", dependencies: ["Compression"]),
    .testTarget(name: "BrokerTests", dependencies: ["Broker", "TestSupport"]),
    .testTarget(name: "LogStoreTests", dependencies: ["SystemIO", "SimulatedIO"]),
    .testTarget(name: "NodeTests", dependencies: ["ObjectStorage", "Simulator", "TestSupport"]),
    .testTarget(name: "QueueSessionsTests", dependencies: ["QueueSessions", "TestSupport"]),
    .testTarget(name: "KafkaWireTests", dependencies: ["KafkaWire", "TestSupport"]),
    .testTarget(name: "GatewayCoreTests", dependencies: ["Simulator", "TestSupport"]),
    .testTarget(name: "KafkaGatewayTests", dependencies: ["Simulator", "TestSupport"]),
    .testTarget(name: "AMQPWireTests", dependencies: ["AMQPWire", "TestSupport"]),
    .testTarget(name: "AMQPGatewayTests", dependencies: ["Simulator", "TestSupport"]),
    .testTarget(name: "RocketMQWireTests", dependencies: ["Digests", "RocketMQWire"]),
    .testTarget(name: "RocketMQGatewayTests", dependencies: ["Simulator", "TestSupport"]),
    .testTarget(name: "SystemIOTests", dependencies: ["SystemIO", "TestSupport"]),
    .testTarget(name: "ObjectStorageTests", dependencies: ["ObjectStorage"]),
    .testTarget(name: "HoldfastClientTests", dependencies: ["HoldfastClient", "TestSupport"]),
    .testTarget(name: "CLITests", dependencies: ["CLI"]),
    .testTarget(name: "SimulatorTests", dependencies: ["Simulator", "TestSupport"], exclude: ["Plans"]),
    .testTarget(name: "SpoolTests", dependencies: ["SpoolSimulator"]),
    .testTarget(name: "ServerTests", dependencies: ["Server"]),
    .testTarget(name: "TidyTests"),
]

// The tests of Sources/Core/Raft are in Tests/Core/RaftTests.
for (folder, targets) in modules {
    let prefix = folder.isEmpty ? "" : folder + "/"
    for target in targets {
        target.path = "Sources/" + prefix + target.name
        for test in tests where test.name == target.name + "Tests" { test.path = "Tests/" + prefix + test.name }
    }
}

let package = Package(
    name: "Holdfast",
    platforms: [.macOS(.v15)],
    products: [
        .executable(name: "holdfast", targets: ["holdfast"]),
        .executable(name: "holdfast-devtools", targets: ["holdfast-devtools"]),
        .library(name: "HoldfastClient", targets: ["HoldfastClient"]),
    ],
    // An application can leave out C libraries that its client does not need. The programs need all of them.
    // There is only one default trait: SwiftPM passes several in a changing order, and then rebuilds everything.
    traits: [
        .default(enabledTraits: ["AllLibraries"]),
        .trait(name: "AllLibraries", description: "TLS, SCRAM and all codecs"),
        .trait(name: "TLS", description: "TLS and SCRAM logins, with OpenSSL"), "Gzip", "LZ4", "Snappy", "Zstandard",
    ],
    targets: modules.flatMap(\.value) + tests,
    swiftLanguageModes: [.v6]
)

func name(of dependency: Target.Dependency) -> String {
    guard case .byNameItem(let name, _) = dependency else { fatalError("\(dependency) is not the name of a target") }
    return name
}

/// Names of the targets that `target` depends on, directly or through others.
func allDependencies(of target: Target, in package: Package) -> Set<String> {
    var names: Set<String> = []
    for name in target.dependencies.map(name(of:)) where !names.contains(name) {
        guard let other = package.targets.first(where: { $0.name == name }) else { fatalError("no target \(name)") }
        names.formUnion(allDependencies(of: other, in: package).union([name]))
    }
    return names
}

/// The words of an environment variable.
func words(of variable: String) -> [String] {
    Context.environment[variable]?.split(separator: " ").map(String.init) ?? []
}

// CLUSTER_TARGETS names the targets that a script in cluster/ needs, with spaces between them. The package then has
// only these and their dependencies. Without it, SwiftPM could not run the tests of one module without building all.
let wanted = words(of: "CLUSTER_TARGETS")
if !wanted.isEmpty {
    let chosen = package.targets.filter { wanted.contains($0.name) }
    let needed = Set(wanted + chosen.flatMap { allDependencies(of: $0, in: package) })
    package.targets.removeAll { !needed.contains($0.name) }
    package.products.removeAll { !needed.contains($0.name) }
}

// SwiftPM compiles a module again only if one of its direct dependencies has changed. That is not enough: a new stored
// property of a type in A changes the size of the types in B that contain it, but not B's module file. A module that
// uses only B would keep the old sizes. So each target lists all that it depends on; cluster/dev/check-incremental
// tests it.
// WebPage is the exception, because Swift code does not see its contents.
for target in package.targets where target.name != "CPageAccess" && !target.dependencies.isEmpty {
    let names = allDependencies(of: target, in: package).subtracting(["WebPage"])
    target.dependencies = names.sorted().map { .byName(name: $0) }
}

// The scripts in cluster/ set CLUSTER_LOCAL_BUILD. Their release builds do not optimise tests and administration,
// which compile four times as fast that way. A plain release build optimises everything, as packages do.
let isLocalBuild = Context.environment["CLUSTER_LOCAL_BUILD"] != nil
let administration = [
    "AdminCore", "Configuration", "Listeners", "Monitoring", "Definitions", "AdminAPI", "ManagementAPI", "Server",
    "CLICore", "CLI", "holdfast",
]
// `cluster/test --quick` names the edited modules. They and all modules above them are not optimised either.
let edited = Set(words(of: "CLUSTER_EDITED"))
// These small modules work byte by byte. Without optimisation, `swift test` would take three times as long.
let alwaysOptimised = ["Bytes", "SimulatedIO", "TidyTests"]
// Swift checks each access to a property for overlap, which takes a fifth of a node's instructions. Tests and simulator
// run with these checks. Other release builds leave them out wherever messages pass.
let isTestBuild = Context.environment["CLUSTER_TEST_BUILD"] != nil

func compilerFlags(of target: Target) -> [String] {
    // The compiler checks its own intermediate code after each stage. That takes a third of its time.
    var flags = ["-Xfrontend", "-sil-verify-none", "-Xfrontend", "-disable-llvm-verify"]
    // With a section for each function, the linker can drop unused functions and store equal ones once.
    flags += ["-Xfrontend", "-function-sections"]
    // A job of its own for the module file only helps the modules above, and a test has none.
    if target.isTest { flags.append("-no-emit-module-separately-wmo") }
    if alwaysOptimised.contains(target.name) { return flags + ["-O"] }
    let isEdited = !edited.isDisjoint(with: target.dependencies.map(name(of:)) + [target.name])
    return isLocalBuild && (target.isTest || administration.contains(target.name) || isEdited)
        ? flags + ["-Onone"] : flags
}

let inLinuxReleases = BuildSettingCondition.when(platforms: [.linux], configuration: .release)
// The linker stores the functions that each message passes side by side. `cluster/bench --link-order` lists them.
let linkOrder =
    ["-use-ld=lld"]
    + [
        "-znostart-stop-gc", "--symbol-ordering-file=\(Context.packageDirectory)/.link-order",
        "--no-warn-symbol-ordering",
    ]
    .flatMap { ["-Xlinker", $0] }

for target in package.targets where target.type != .system {
    // A file sees the members of a type only if it imports their module. So the imports show all that a file uses.
    target.swiftSettings = [
        .enableUpcomingFeature("MemberImportVisibility"),
        .unsafeFlags(compilerFlags(of: target), .when(platforms: [.linux])),
    ]
    if !isTestBuild, !target.isTest, !administration.contains(target.name), target.name != "HoldfastClient" {
        target.swiftSettings?.append(.unsafeFlags(["-enforce-exclusivity=unchecked"], inLinuxReleases))
    }
    // No message passes administration, so packages optimise it for size.
    if !isLocalBuild, administration.contains(target.name) || target.name == "ObjectStorage" {
        target.swiftSettings?.append(.unsafeFlags(["-Osize"], inLinuxReleases))
    }
    // A program with its own copy of Swift's runtime starts faster. Tests cannot have one.
    if isLocalBuild, target.type == .executable { target.linkerSettings = [.unsafeFlags(["-static-stdlib"])] }
    if !isTestBuild, target.name == "holdfast" {
        target.linkerSettings?.append(.unsafeFlags(linkOrder, inLinuxReleases))
    }
}

// SwiftPM wants the names of all targets in an application's packages to differ, and swift-system has a CSystem, too.
// So the module of the folder Raft is HoldfastRaft. The table above and CLUSTER_TARGETS use the folders' names.
func moduleName(ofFolder name: String) -> String { name.lowercased().hasPrefix("holdfast") ? name : "Holdfast" + name }

let traitOfLibrary = ["COpenSSL": "TLS", "CZlib": "Gzip", "CLz4": "LZ4", "CSnappy": "Snappy", "CZstd": "Zstandard"]
let allLibraries = traitOfLibrary.values.sorted().map { SwiftSetting.define($0, .when(traits: ["AllLibraries"])) }

for target in package.targets {
    target.dependencies = target.dependencies.map(name(of:)).map { folder in
        let condition = traitOfLibrary[folder].flatMap { TargetDependencyCondition.when(traits: [$0, "AllLibraries"]) }
        return .byName(name: moduleName(ofFolder: folder), condition: condition)
    }
    if !target.isTest { target.name = moduleName(ofFolder: target.name) }
    target.swiftSettings? += allLibraries
}
