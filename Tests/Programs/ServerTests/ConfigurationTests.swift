import HoldfastAccess
import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastKafkaGateway
import HoldfastNode
import HoldfastOperations
import HoldfastPorts
import HoldfastRocketMQGateway
import HoldfastSystemIO
import Testing

@testable import HoldfastConfiguration

@Suite struct ConfigurationTests {
    private static let minimum = [
        "--data", "d", "--node-id", "1", "--peers", "1=127.0.0.1:7001,2=127.0.0.1:7002,3=127.0.0.1:7003",
    ]

    private func configuration(
        _ arguments: [String], environment: [String: String] = [:], files: [String: String] = [:]
    ) throws -> Configuration {
        let lines = try files.mapValues { try UserText($0).lines }
        let values = try SettingValues(arguments: arguments, environment: environment) {
            (path: String) throws(ConfigurationError) in
            guard let lines = lines[path] else { throw ConfigurationError("\(path) cannot be read") }
            return lines
        }
        do { return try Configuration(values) } catch { throw values.locating(error) }
    }

    @Test func aFileFromWindowsKeepsItsSettings() throws {
        let text = "# shop\r\nauthorization = True\r\nsuper-users = \"User:ann,User:CN=a, O=b; User:cy\" # all\r\n"
        let made = try configuration(
            Self.minimum + ["--config=f"], environment: ["HOLDFAST_RACK": "\"east\"\r"], files: ["f": text])
        #expect(made.access.settings.isEnforced && made.rack == "east")
        #expect(made.access.settings.superUsers.map(\.name).sorted() == ["CN=a, O=b", "ann", "cy"])
        #expect(complaint(Self.minimum + ["--super-users=User:ann,user:bob"]).contains("'user:bob' is not User:NAME"))
        #expect(complaint(Self.minimum + ["--amqp-vhosts=shop, *"]).contains("not both"))
        #expect(complaint(Self.minimum + ["--config=f"], files: ["f": "\nauthorization = on"]).hasPrefix("f:2: "))
    }

    private func complaint(
        _ arguments: [String], environment: [String: String] = [:], files: [String: String] = [:]
    ) -> String {
        do {
            _ = try configuration(arguments, environment: environment, files: files)
            return "accepted"
        } catch {
            return "\(error)"
        }
    }

    private func section<Section: ProtocolConfiguration>(_: Section.Type, of made: Configuration) throws -> Section {
        try #require(made.access.protocols.compactMap { $0 as? Section }.first)
    }

    private func amqpListeners(_ extra: [String]) throws -> [ListenerConfiguration] {
        try section(AMQPConfiguration.self, of: configuration(Self.minimum + extra)).listeners
    }

    @Test func errorsOfKafkaPointToSettingsThatExist() {
        #expect(Set(BrokerConfig.nodeSettings.values).isSubset(of: Setting.all.map(\.name)))
    }

    @Test func kafkasLimitsAreSettings() throws {
        let made = try configuration(
            Self.minimum + [
                "--transaction-max-timeout-ms", "3600000", "--producer-id-expiration-ms", "5000",
                "--transactional-id-expiration-ms", "6000", "--group-max-session-ms", "7200000",
                "--fetch-session-partitions", "7",
            ])
        let (kafka, tasks) = (try section(KafkaConfiguration.self, of: made).settings, made.nodeSettings.tasks)
        #expect(kafka.transactions.maximumTimeoutMilliseconds == 3_600_000)
        #expect(kafka.groups.maximumSessionMilliseconds == 7_200_000 && kafka.maximumSessionPartitions == 7)
        #expect(tasks.producerExpiration == .seconds(5) && tasks.transactionExpiration == .seconds(6))
        #expect(tasks.expirationCheckInterval == .seconds(5))
        #expect(complaint(Self.minimum + ["--group-max-session-ms", "100"]).contains("group-min-session-ms 6000"))
    }

    @Test func theContinuousBackupHasSettings() throws {
        let (defaults, own) = (try configuration(Self.minimum).nodeSettings.backup, BackupSettings())
        #expect(defaults.keepTime == own.keepTime && defaults.baseBackupInterval == own.baseBackupInterval)
        #expect(defaults.uploadInterval == own.uploadInterval && defaults.alarmAge == own.alarmAge)
        #expect(
            try configuration(Self.minimum + ["--backup-keep-hours", "2"]).nodeSettings.backup.keepTime == .hours(2))
        let short = ["--backup-keep-ms", "3000", "--base-backup-interval-ms", "500"]
        let backup = try configuration(Self.minimum + short).nodeSettings.backup
        #expect(backup.keepTime == .seconds(3) && backup.baseBackupInterval == .milliseconds(500))
        #expect(
            complaint(Self.minimum + ["--backup-keep-hours", "9000", "--base-backup-interval-ms", "500"]).contains(
                "10000 base backups"))
    }

    @Test func theSizeOfRemoteSegmentsIsASetting() throws {
        let (defaults, own) = (try configuration(Self.minimum).nodeSettings.tiering, NodeSettings().tiering)
        #expect(
            defaults.minimumSegmentBytes == own.minimumSegmentBytes
                && defaults.maximumSegmentBytes == own.maximumSegmentBytes)
        #expect(defaults.segmentsInFlight == own.segmentsInFlight && defaults.checkInterval == own.checkInterval)
        let small = try configuration(Self.minimum + ["--remote-segment-bytes=1MiB", "--memory-bytes=1GiB"])
            .nodeSettings.tiering
        #expect(
            small.minimumSegmentBytes == 1 << 20 && small.maximumSegmentBytes == 2 << 20 && small.segmentsInFlight == 1)
        #expect(complaint(Self.minimum + ["--remote-segment-bytes", "1"]).contains("remote-segment-bytes"))
    }

    @Test func theMemoryForMessageIDsIsASetting() throws {
        #expect(try configuration(Self.minimum).nodeSettings.dedupBytes == NodeSettings().dedupBytes)
        #expect(try configuration(Self.minimum + ["--dedup-bytes", "70000"]).nodeSettings.dedupBytes == 70_000)
        #expect(complaint(Self.minimum + ["--dedup-bytes", "1"]).contains("dedup-bytes"))
    }

    @Test func limitsShrinkWithTheMemory() throws {
        func limits(_ extra: String...) throws -> ResourceLimits {
            try configuration(Self.minimum + extra).nodeSettings.limits
        }
        let (full, large) = (try limits(), try limits("--memory-bytes=1TiB"))
        let quarter = try limits("--memory-bytes=2GiB")
        for resource in Resource.allCases {
            let limit = resource.definition.defaultLimit
            #expect(full[resource] == limit && large[resource] == limit, "\(resource)")
            #expect(quarter[resource] == limit / 4, "\(resource)")
        }
        let small = try limits("--memory-bytes=1GiB", "--dedup-bytes=100MiB")
        #expect(small[.deduplication] == 100 << 20 && small[.amqpMemory] == 64 << 20 && small[.topics] == 12_500)
        #expect(complaint(Self.minimum + ["--memory-bytes=512MiB"]).contains("memory-bytes '512MiB'"))
    }

    @Test(arguments: [("1GiB", 32), ("8GiB", 256), ("1TiB", 256)])
    func theReadAheadOfQueuesShrinksWithTheMemory(memory: String, mebibytes: Int) throws {
        let settings = try configuration(Self.minimum + ["--memory-bytes", memory]).nodeSettings
        #expect(settings.queueReadAheadBytes == mebibytes << 20)
    }

    @Test func defaultsAreWhatHelpSays() throws {
        let made = try configuration(Self.minimum)
        #expect(made.node == NodeID(1))
        let kafka = try section(KafkaConfiguration.self, of: made)
        #expect(kafka.listeners.map(\.address) == [Address("127.0.0.1:9092")])
        #expect(kafka.listeners.map(\.advertised) == [Address("127.0.0.1:9092")])
        #expect(kafka.settings.autoCreateTopics && made.defaultPartitions == 1)
        for setting in Setting.all {
            #expect(Setting.help.contains(setting.flag), "\(setting.name)")
            if let value = setting.defaultValue { #expect(Setting.help.contains("[\(value)]")) }
        }
    }

    @Test func maxHeldBytesDefaultsToFourSegments() throws {
        #expect(try configuration(Self.minimum).maximumHeldBytes == 512 << 20)
        #expect(try configuration(Self.minimum + ["--segment-bytes", "268435456"]).maximumHeldBytes == 1 << 30)
        #expect(try configuration(Self.minimum + ["--max-held-bytes", "7"]).maximumHeldBytes == 7)
    }

    @Test func minFreeBytesDefaultsToThreeSegments() throws {
        #expect(try configuration(Self.minimum).minimumFreeBytes == 384 << 20)
        #expect(try configuration(Self.minimum + ["--segment-bytes", "134217728"]).minimumFreeBytes == 384 << 20)
        let larger = ["--segment-bytes", "268435456"]
        #expect(try configuration(Self.minimum + larger).minimumFreeBytes == 768 << 20)
        #expect(try configuration(Self.minimum + larger + ["--min-free-bytes", "0"]).minimumFreeBytes == 0)
        let files = ["f": "min-free-bytes = 7516192768"]
        #expect(try configuration(Self.minimum + ["--config", "f"], files: files).minimumFreeBytes == 7 << 30)
        let environment = ["HOLDFAST_MIN_FREE_BYTES": "335544320"]
        #expect(try configuration(Self.minimum, environment: environment).minimumFreeBytes == 320 << 20)
        #expect(complaint(Self.minimum + ["--min-free-bytes", "335544319"]).contains("set at least 335544320"))
        #expect(try configuration(Self.minimum).nodeSettings.watermarkFollowsSnapshots)
        #expect(try !configuration(Self.minimum + ["--min-free-bytes", "0"]).nodeSettings.watermarkFollowsSnapshots)
        #expect(complaint(Self.minimum + ["--min-free-bytes", "-1"]).contains("min-free-bytes '-1' is not a number"))
    }

    /// Kubernetes sets such variables for a service named `holdfast`.
    @Test func variablesOfKubernetesServicesAreIgnored() throws {
        let environment = [
            "HOLDFAST_SERVICE_HOST": "10.0.0.1", "HOLDFAST_SERVICE_PORT_KAFKA": "9092",
            "HOLDFAST_PORT": "tcp://10.0.0.1:9092", "HOLDFAST_PORT_9092_TCP_ADDR": "10.0.0.1",
            "HOLDFAST_KAFKA_SERVICE_HOST": "10.0.0.2", "HOLDFAST_KAFKA_PORT_9092_TCP": "tcp://10.0.0.2:9092",
        ]
        #expect(try configuration(Self.minimum, environment: environment).defaultPartitions == 1)
        for name in ["HOLDFAST_KAFKA_PORT", "HOLDFAST_PORT", "HOLDFAST_TCP"] {
            #expect(complaint(Self.minimum, environment: [name: "9092"]).contains(name), "no service's")
        }
    }

    @Test func flagsWinOverEnvironmentOverFile() throws {
        let files = ["f": "default-partitions = 5 # five\nlog-level = debug\n\nauto-create-topics=false\n"]
        let environment = ["HOLDFAST_LOG_LEVEL": "warn", "HOLDFAST_DEFAULT_PARTITIONS": "6", "PATH": "/bin"]
        let made = try configuration(
            Self.minimum + ["--config", "f", "--default-partitions=7"], environment: environment, files: files)
        #expect(made.defaultPartitions == 7)
        #expect(made.logLevel == .warning)
        #expect(try !section(KafkaConfiguration.self, of: made).settings.autoCreateTopics)
    }

    @Test(arguments: [
        (["--bogus", "1"], "unknown flag --bogus"), (["--log-level"], "--log-level needs a value"),
        (["stray"], "unexpected argument 'stray'"), (["--cache-bytes", "1", "--cache-bytes", "2"], "given twice"),
        (["--default-partitions", "0"], "default-partitions '0' is not a number from 1"),
        (["--kafka-listen", "nowhere"], "kafka-listen 'nowhere' is not HOST:PORT"),
        (["--auto-create-topics", "perhaps"], "neither true nor false"), (["--log-level", "loud"], "log-level 'loud'"),
        (["--election-ms", "100", "--heartbeat-ms", "90"], "heartbeat-ms 90 must be at most a third"),
        (["--peer-tls-ca", "ca"], "--peer-tls-certificate is required"), (["--admin-hosts", "a,b:1"], "'b:1' is not"),
        (["--group-consumer-session-ms", "5000"], "group-consumer-heartbeat-ms 5000 must be less than"),
        (["--kafka-listen", "0.0.0.0:1"], "0.0.0.0:1: set kafka-advertise"),
        (["--kafka-listen", "[::]:1"], "[::]:1: set kafka-advertise"),
        (["--kafka-advertise", "0:1"], "cannot connect to 0:1"),
        (["--secure-host", "0.0.0.0", "--sasl-port-offset", "2"], "0.0.0.0:9094: set kafka-advertise"),
        (["--kafka-advertise", "h:65535", "--sasl-port-offset", "2"], "no port above 65535"),
        (["--unsafe-cut-file", "cuts", "--peer-listen", "0.0.0.0:1"], "only for a cluster on one machine"),
        (["--receiver-threads", "65"], "receiver-threads"),
        (["--segment-bytes", "2000000"], "must not exceed segment-bytes"), (["--config", "absent"], "absent cannot"),
    ]) func mistakesAreNamed(_ extra: [String], _ expected: String) {
        let said = complaint(Self.minimum + extra)
        #expect(said.contains(expected), "\(said)")
    }

    @Test func missingSettingsAreNamed() {
        #expect(complaint([]).contains("--data is required"))
        #expect(complaint(["--data", "d"]).contains("--node-id is required"))
        #expect(complaint(["--data", "d", "--node-id", "4", "--peers", "1=a:1"]).contains("does not list this node"))
        let peers = complaint(["--data", "d", "--node-id", "1", "--peers", "1=a:1,2=0.0.0.0:7001"])
        #expect(peers.contains("no node can connect to 0.0.0.0:7001, the address of node 2"))
        #expect(complaint(["--data", "d", "--node-id", "1", "--peers", "1=a:1,1=a:2"]).contains("lists node 1 twice"))
    }

    /// Clients need the address at which they reach a port, which may differ from the one it listens on.
    @Test func everyPortIsAdvertised() throws {
        func advertised(_ extra: [String]) throws -> [String] {
            let tls = ["--sasl-ssl-port-offset", "3", "--tls-certificate", "c", "--tls-key", "k"]
            let ports = ["--sasl-port-offset", "2", "--super-users", "User:ANONYMOUS"] + tls
            return try configuration(Self.minimum + ports + extra).nodeSettings.advertisement.listeners.map {
                "\($0.listener) \($0.endpoint)"
            }
        }
        #expect(
            try advertised([]) == [
                "kafka 127.0.0.1:9092", "kafka-sasl 127.0.0.1:9094", "kafka-sasl-ssl 127.0.0.1:9095",
            ])
        let closed = ["--plain-listener", "false"]
        #expect(try advertised(closed) == ["kafka-sasl 127.0.0.1:9094", "kafka-sasl-ssl 127.0.0.1:9095"])
        #expect(complaint(Self.minimum + closed).contains("clients have no port"))
        #expect(
            try advertised(["--secure-host", "::1"]) == [
                "kafka 127.0.0.1:9092", "kafka-sasl [::1]:9094", "kafka-sasl-ssl [::1]:9095",
            ])
        #expect(
            try advertised(["--kafka-listen", "0.0.0.0:1", "--kafka-advertise", "h:7"]) == [
                "kafka h:7", "kafka-sasl h:9", "kafka-sasl-ssl h:10",
            ])
    }

    @Test func onlyTheDefaultAMQPPortIsOptional() throws {
        func ports(_ extra: [String]) throws -> [String] {
            try amqpListeners(extra).map { "\($0.address) \($0.isOptional)" }
        }
        #expect(try ports([]) == ["127.0.0.1:5672 true"])
        #expect(try ports(["--amqp-listen", "127.0.0.1:5672"]) == ["127.0.0.1:5672 false"])
        let onlyTLS = ["--amqp-listen", "off", "--amqp-tls-listen", "h:5671"]
        #expect(try ports(onlyTLS + ["--tls-certificate", "c", "--tls-key", "k"]) == ["h:5671 false"])
        #expect(complaint(Self.minimum + onlyTLS).contains("--tls-certificate is required"))
    }

    @Test(
        arguments: [
            ([], false), (["--amqp-authentication", "true"], true), (["--authorization", "true"], true),
            (["--sasl-port-offset", "1"], true),
            (["--authorization", "true", "--amqp-authentication", "false"], false),
            (["--rocketmq-authentication", "true"], true),
        ] as [([String], Bool)])
    func amqpNeedsAuthenticationIfOtherClientsAreChecked(_ extra: [String], _ expected: Bool) throws {
        #expect(try amqpListeners(extra).map { $0.listener.needsAuthentication } == [expected])
        let said = complaint(Self.minimum + extra + ["--amqp-remote-guests", "true"])
        #expect(said.contains(expected ? "AMQP clients must log in" : "accepted"))
    }

    @Test(arguments: [
        ("", "127.0.0.1:10911 unlisted"), ("--rocketmq-listen h:1 --authorization true", "h:1036 signed"),
        ("--rocketmq-listen 0.0.0.0:1 --kafka-advertise k:2", "k:1036"), ("--rocketmq-listen off", ""),
        ("--rocketmq-listen 0.0.0.0:1 --rocketmq-advertise r:2 --rocketmq-tls-listen 0.0.0.0:3", "r:1037, r:1038"),
        ("--rocketmq-listen h:1 --rocketmq-broker-port-offset 0", "h:1"),
    ])
    func rocketMQClientsAreToldAnAddressThatTheyCanReach(_ extra: String, _ expected: String) throws {
        let arguments = Self.minimum + "\(extra) --tls-certificate c --tls-key k".split(separator: " ").map(String.init)
        let made = try section(RocketMQConfiguration.self, of: configuration(arguments))
        let ports = made.brokers.map { port, address in
            "\(address)\(port.advertised == nil ? " unlisted" : "")"
                + (port.listener.needsAuthentication ? " signed" : "")
        }
        #expect(ports.joined(separator: ", ") == expected)
        #expect(complaint(Self.minimum + ["--rocketmq-listen", "0.0.0.0:1"]).contains("set rocketmq-advertise"))
    }

    /// `open` names the ports without authentication.
    @Test(arguments: [
        ("", "kafka amqp rocketmq broker management admin"), ("first-user-file=u", ""),
        ("amqp-authentication=true", ""),
        ("rocketmq-authentication=true", ""), ("sasl-port-offset=1", ""),
        ("listeners=amqp:a=a:1\tauthentication=true", ""),
        ("tls-client-ca=a ssl-port-offset=1", "kafka-ssl"), ("authorization=true", ""),
        ("first-user-file=u super-users=User:ANONYMOUS", "kafka"), ("first-user-file=u plain-listener=true", "kafka"),
        ("first-user-file=u amqp-authentication=false", "amqp"),
        ("first-user-file=u rocketmq-authentication=false", "rocketmq broker"),
        ("first-user-file=u admin-open-reads=true", "admin"), ("admin-open-reads=false", "kafka amqp rocketmq broker"),
    ])
    func oneCheckedPortClosesAllOthers(_ settings: String, _ open: String) throws {
        let extra = "\(settings) tls-certificate=c tls-key=k".split(separator: " ").map { "--\($0)" }
        let made = try configuration(Self.minimum + extra, files: ["u": "ann:secret"])
        var names = made.access.listeners.filter { !$0.listener.needsAuthentication }.map {
            $0.role ?? $0.listener.name
        }
        if !made.management.needsAuthentication { names.append("management") }
        if made.access.anonymousReads.includesAll(isLocal: true) { names.append("admin") }
        #expect(names.joined(separator: " ") == open)
    }

    @Test(arguments: [
        ("", ""), ("listen-host=0.0.0.0", "remote-guests = true"), ("admin-listen=0.0.0.0:1", "remote-guests = true"),
        ("listen-host=0.0.0.0 remote-guests=false", ""), ("first-user-file=u", "authorization = false"),
        ("first-user-file=u authorization=false", ""), ("authorization=true", "plain-listener = true"),
        ("authorization=true plain-listener=false", ""), ("authorization=true super-users=User:ANONYMOUS", ""),
    ])
    func anUpgradeNeedsOneLineIfADefaultClosesAPort(_ settings: String, _ line: String) throws {
        let extra = "\(settings) kafka-advertise=h:1".split(separator: " ").map { "--\($0)" }
        let undecided = try configuration(Self.minimum + extra, files: ["u": "ann:secret"]).access.undecided
        #expect(line.isEmpty ? undecided == nil : undecided?.description.contains("them, add '\(line)'") == true)
    }

    @Test func aTLSPortMustNotBypassAuthentication() {
        let extra = ["--amqp-authentication=true", "--ssl-port-offset=1", "--tls-certificate=c", "--tls-key=k"]
        #expect(complaint(Self.minimum + extra).contains("set tls-client-ca or"))
        #expect(complaint(Self.minimum + ["--ssl-principal-mapping-rules=RULE:a"]).contains("rule 1 is not"))
    }

    @Test func delayLevelsAreWrittenAsInRocketMQ() throws {
        let made = try configuration(Self.minimum + ["--rocketmq-delay-levels", "1s 2m  3h 4d"])
        let levels = try section(RocketMQConfiguration.self, of: made).settings.delayLevels
        #expect(levels.map(\.wholeSeconds) == [1, 120, 10_800, 345_600])
        for text in ["1", "1s x", "0s", "367d"] {
            #expect(complaint(Self.minimum + ["--rocketmq-delay-levels", text]).contains("is not a list like"))
        }
    }

    @Test func mistakesInFilesAndEnvironmentAreNamed() {
        let arguments = Self.minimum + ["--config", "f"]
        #expect(complaint(arguments, files: ["f": "x = 1"]).contains("f:1: unknown setting 'x'"))
        #expect(complaint(arguments, files: ["f": "\ndata"]).contains("f:2: expected 'name = value'"))
        #expect(complaint(arguments, files: ["f": "data=a\ndata=b"]).contains("f:2: 'data' is given twice"))
        #expect(complaint(Self.minimum, environment: ["HOLDFAST_X": "1"]).contains("HOLDFAST_X"))
    }
}
