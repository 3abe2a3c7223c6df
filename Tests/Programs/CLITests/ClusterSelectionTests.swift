import HoldfastBytes
import HoldfastClient
import HoldfastConfiguration
import HoldfastSystemIO
import Testing

@testable import HoldfastCLICore

struct ClusterChoiceTests {
    private static let contexts = """
        use = production

        # by hand
        [production]
        bootstrap = one:1,two:2
        tls-ca = ca.crt
        login = alice
        password = s e = c ret\u{20}

        [test]
        bootstrap = three:3
        admin = three:4
        """

    private func choice(
        _ words: String..., environment: [String: String] = [:], file: String = Self.contexts
    ) throws -> ClusterSelection {
        let lines = try UserText(file).lines
        return try ClusterSelection(try Arguments(words, for: .status), environment: environment) {
            () throws(CommandError) in try ContextFile(lines: lines, path: "contexts")
        }
    }

    private func addresses(_ choice: ClusterSelection, _ kind: PortKind = .kafka) throws -> [String] {
        try choice.namedPorts(kind).map(\.address.description)
    }

    @Test func addressesComeFromTheFlagThenTheEnvironmentThenTheContext() throws {
        let environment = ["HOLDFAST_BOOTSTRAP": "env:1"]
        #expect(try addresses(choice("--bootstrap", "flag:1", environment: environment)) == ["flag:1"])
        #expect(try addresses(choice(environment: environment)) == ["env:1"])
        #expect(try addresses(choice()) == ["one:1", "two:2"])
        #expect(try addresses(choice(file: "")) == ["127.0.0.1:9092", "127.0.0.1:9093", "127.0.0.1:9094"])
        #expect(try addresses(choice("--context", "test")) == ["three:3"])
        #expect(try addresses(choice(environment: ["HOLDFAST_CONTEXT": "test"])) == ["three:3"])
        #expect(try addresses(choice("--context", "local")) == addresses(choice(file: "")))
        #expect(try addresses(choice("--context", "test", environment: environment)) == ["three:3"])
        #expect(try addresses(choice(environment: ["HOLDFAST_BOOTSTRAP": "env:1", "HOLDFAST_ADMIN": ""])) == ["env:1"])
        for name in ["HOLDFAST_BOOTSTRAP", "HOLDFAST_ADMIN", "HOLDFAST_CONTEXT"] {
            #expect(throws: CommandError.self) { try choice(environment: [name: ""]) }
        }
    }

    @Test func adminPortsFollowTheSameOrder() throws {
        #expect(try addresses(choice("--context", "test"), .admin) == ["three:4"])
        #expect(try addresses(choice("--admin", "a:1"), .admin) == ["a:1"])
        #expect(try addresses(choice(file: ""), .admin).first == "127.0.0.1:8081")
    }

    /// The other source may name another cluster.
    @Test func addressesOfTwoSourcesAreNeverMixed() throws {
        let admin = ["HOLDFAST_ADMIN": "x:1"]
        let choices = try [
            choice(), choice("--context", "production", environment: admin),
            choice("--bootstrap", "a", environment: admin), choice("--bootstrap", "a", "--context", "test"),
            choice(environment: ["HOLDFAST_BOOTSTRAP": "a"], file: ""),
        ]
        for one in choices { #expect(try addresses(one, .admin) == []) }
    }

    @Test func addressesMayBeURLsWithoutPorts() throws {
        let ports =
            try PortKind.admin.ports("a, https://[::1]/#/queues,http://c:1/", "")
            + PortKind.kafka.ports("SASL_SSL://d", "") + PortKind.amqp.ports("amqps://e", "")
        let found = ports.map { "\($0.address) \($0.usesTLS)" }
        #expect(found == ["a:8081 true", "[::1]:8081 true", "c:1 false", "d:9092 true", "e:5671 true"])
        for wrong in ["", "9092", "http://a", "a:b", "a/b", "kafka://u:p@a"] {
            #expect(throws: CommandError.self) { try PortKind.kafka.ports(wrong, "") }
        }
    }

    @Test(arguments: [
        ("https://a", true, true), ("http://a", true, true), ("localhost", false, true), ("a", false, false),
        ("localhost", true, false),
    ])
    func aPasswordIsReadableOnlyByChoice(_ address: String, _ hasTLS: Bool, _ isSent: Bool) throws {
        let environment = ["HOLDFAST_PASSWORD": "p", "HOLDFAST_TLS": "\(hasTLS)", "HOLDFAST_BOOTSTRAP": "b"]
        let one = try choice("--admin", address, "--login", "u", environment: environment)
        #expect(try one.credentials(for: one.namedPorts(.admin)).token?.text == (isSent ? "dTpw" : nil))
    }

    @Test func aContextSuppliesTLSAndCredentials() async throws {
        let settings = try choice().clientSettings()
        #expect(try await settings.credentials?.password() == "s e = c ret " && settings.credentials?.user == "alice")
        #expect(settings.tls?.authorities == "ca.crt" && settings.tls?.verifiesBrokers == true)
        let other = try choice(environment: ["HOLDFAST_PASSWORD": "other"])
        #expect(try await other.clientSettings().credentials?.password() == "other")
    }

    @Test func aPasswordIsUsedOnlyForItsClusterAndUser() async throws {
        #expect(try choice("--bootstrap", "flag:1").clientSettings().credentials == nil)
        #expect(try choice(environment: ["HOLDFAST_BOOTSTRAP": "env:1"]).clientSettings().credentials == nil)
        let named = ["HOLDFAST_CONTEXT": "production"]
        #expect(try choice("--bootstrap", "flag:1", environment: named).clientSettings().credentials == nil)
        let both = ["HOLDFAST_BOOTSTRAP": "env:1", "HOLDFAST_PASSWORD": "other"]
        let production = try choice("--context", "production", environment: both)
        #expect(try addresses(production) == ["one:1", "two:2"])
        #expect(try await production.clientSettings().credentials?.password() == "s e = c ret ")
        let together = try choice("--bootstrap", "flag:1", "--context", "production")
        #expect(try together.clientSettings().credentials?.user == "alice")
        #expect(throws: CommandError.self) { try choice("--login", "bob").clientSettings() }
    }

    @Test func theTimeoutFlagTakesSeconds() throws {
        let usual = try choice().clientSettings()
        #expect(usual.reachTimeout == .milliseconds(5_000) && usual.operationTimeout == .milliseconds(30_000))
        let given = try choice("--timeout", "0.5").clientSettings()
        #expect(given.reachTimeout == .milliseconds(500) && given.operationTimeout == .milliseconds(500))
        for wrong in ["0", "soon", "-1", "nan", "inf"] {
            #expect(throws: CommandError.self) { try choice("--timeout", wrong).clientSettings() }
        }
    }

    @Test func nodesAndCommandsReadDifferentVariables() {
        let settings = Set(Setting.all.map(\.environmentName))
        #expect(settings.isDisjoint(with: ClusterSelection.variables))
    }

    @Test func errorsComeWithAdvice() throws {
        let timeout = HoldfastError(.timedOut, "no leader is known")
        #expect(try choice().advice(on: timeout)?.contains("holdfast status --admin") == true)
        #expect(try choice().advice(on: .unreachable(""))?.contains("context 'production'") == true)
        #expect(try choice("--bootstrap", "a:1").advice(on: .unreachable("")) == nil)
        #expect(try choice("--bootstrap", "a:1").advice(on: .init(.tlsMismatch, ""))?.contains("Add --tls") == true)
        #expect(try choice().advice(on: .init(.tlsMismatch, ""))?.contains("--client-certificate") == true)
    }

    // MARK: The file

    @Test func aWrittenFileIsReadAsTheSameContexts() throws {
        let file = try ContextFile(lines: UserText(Self.contexts).lines, path: "contexts")
        let again = try ContextFile(lines: UserText(file.text).lines, path: "contexts")
        #expect(again.contexts == file.contexts && again.chosen == "production" && again.text == file.text)
        #expect(file.all.map(\.name) == ["local", "production", "test"])
    }

    @Test(arguments: [
        ("use = gone", "'use = gone' names a context that does not exist"), ("[a\nb = c", "line 1: '[a' is not [NAME]"),
        ("[a b]", "'[a b]' is not [NAME]"),
        ("[a]\nbotstrap = x:1", "line 2: unknown setting 'botstrap'; did you mean 'bootstrap'?"),
        ("[a]\nwhat", "line 2: 'what' is neither"), ("[a]\nadmin = x\nadmin = y", "line 3: 'admin' is given twice"),
        ("[a]\n\n[a]", "line 3: context 'a' already exists"),
        ("bootstrap = x:1", "line 1: only one 'use = NAME' is allowed"),
        ("use = local\nuse = local", "line 2: only one 'use = NAME' is allowed"),
    ])
    func errorsNameTheLineAndTheProblem(_ text: String, _ expected: String) {
        let error = #expect(throws: CommandError.self) {
            try ContextFile(lines: UserText(text).lines, path: "contexts")
        }
        let reason = error?.reason ?? ""
        #expect(reason.hasPrefix("contexts") && reason.contains(expected), "\(reason)")
    }

    @Test func contextsAreAddedChosenAndRemoved() throws {
        var file = try ContextFile(lines: UserText(Self.contexts).lines, path: "contexts")
        #expect(throws: CommandError.self) { try file.add(Context(name: "test", values: [:])) }
        #expect(throws: CommandError.self) { try file.choose("gone") }
        #expect(throws: CommandError.self) { try file.remove("local") }
        try file.choose("test")
        try file.remove("test")
        #expect(file.chosen == nil)
        try file.add(Context(name: "local", values: ["bootstrap": "x:1"]))
        #expect(try file.context("local").values["bootstrap"] == "x:1")
        #expect(file.all.count { $0.name == "local" } == 1)
    }
}

extension ClusterSelection {
    fileprivate func clientSettings() throws -> ClientSettings { try clientSettings(namedPorts(.kafka)) }
}
