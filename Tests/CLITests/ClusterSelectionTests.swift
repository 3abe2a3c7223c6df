import HoldfastBlockingClient
import HoldfastServer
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

    private static let kafka = Command("k", "", flags: Flag.kafkaCluster) { _ throws(CommandError) in 0 }
    private static let admin = Command("a", "", flags: Flag.adminCluster) { _ throws(CommandError) in 0 }

    private func choice(
        _ words: String..., environment: [String: String] = [:], file: String = Self.contexts,
        port: ClusterSelection.Port = .kafka
    ) throws -> ClusterSelection {
        let command = port == .kafka ? Self.kafka : Self.admin
        return try ClusterSelection(try Arguments(words, for: command), port, environment: environment) {
            () throws(CommandError) in try ContextFile(parsing: file, path: "contexts")
        }
    }

    private func addresses(_ choice: ClusterSelection) throws -> [String] { try choice.addresses().map(\.description) }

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
        // An empty variable counts as unset.
        #expect(try addresses(choice(environment: ["HOLDFAST_BOOTSTRAP": ""])) == ["one:1", "two:2"])
    }

    @Test func adminPortsFollowTheSameOrder() throws {
        #expect(try addresses(choice("--context", "test", port: .admin)) == ["three:4"])
        #expect(try addresses(choice("--admin", "a:1", port: .admin)) == ["a:1"])
        #expect(try addresses(choice(file: "", port: .admin)).first == "127.0.0.1:8081")
        #expect(throws: CommandError.usage("context 'production' has no admin addresses; give --admin")) {
            try choice(port: .admin).addresses()
        }
        // The variable may belong to another cluster than the context.
        #expect(throws: CommandError.self) {
            try choice("--context", "production", environment: ["HOLDFAST_ADMIN": "x:1"], port: .admin).addresses()
        }
    }

    @Test func aContextSuppliesTLSAndLogin() throws {
        let settings = try choice().clientSettings()
        #expect(settings.login == LoginSettings(user: "alice", password: "s e = c ret "))
        #expect(settings.tls?.authorities == "ca.crt" && settings.tls?.verifiesBrokers == true)
        #expect(try choice(environment: ["HOLDFAST_PASSWORD": "other"]).clientSettings().login?.password == "other")
    }

    @Test func aPasswordIsUsedOnlyForItsClusterAndUser() throws {
        #expect(try choice("--bootstrap", "flag:1").clientSettings().login == nil)
        #expect(try choice(environment: ["HOLDFAST_BOOTSTRAP": "env:1"]).clientSettings().login == nil)
        let named = ["HOLDFAST_CONTEXT": "production"]
        #expect(try choice("--bootstrap", "flag:1", environment: named).clientSettings().login == nil)
        let both = ["HOLDFAST_BOOTSTRAP": "env:1", "HOLDFAST_PASSWORD": "other"]
        let production = try choice("--context", "production", environment: both)
        #expect(try addresses(production) == ["one:1", "two:2"])
        #expect(try production.clientSettings().login?.password == "s e = c ret ")
        let together = try choice("--bootstrap", "flag:1", "--context", "production")
        #expect(try together.clientSettings().login?.user == "alice")
        #expect(throws: CommandError.self) { try choice("--login", "bob").clientSettings() }
    }

    @Test func theTimeoutFlagTakesSeconds() throws {
        let usual = try choice().clientSettings()
        #expect(usual.reachTimeoutMilliseconds == 5_000 && usual.operationTimeoutMilliseconds == 30_000)
        let given = try choice("--timeout", "0.5").clientSettings()
        #expect(given.reachTimeoutMilliseconds == 500 && given.operationTimeoutMilliseconds == 500)
        for wrong in ["0", "soon", "-1", "nan", "inf"] {
            #expect(throws: CommandError.self) { try choice("--timeout", wrong).clientSettings() }
        }
    }

    @Test func nodesAndCommandsReadDifferentVariables() {
        let settings = Set(Setting.all.map(\.environmentName))
        #expect(settings.isDisjoint(with: ClusterSelection.variables))
    }

    @Test func errorsComeWithAdvice() throws {
        let timeout = HoldfastError.timedOut(operation: "listing the topics", reason: "no leader is known")
        #expect(try choice().advice(on: timeout)?.contains("holdfast status --admin") == true)
        #expect(try choice().advice(on: .unreachable(""))?.contains("context 'production'") == true)
        #expect(try choice("--bootstrap", "a:1").advice(on: .unreachable("")) == nil)
        #expect(try choice("--bootstrap", "a:1").advice(on: .tlsMismatch(""))?.contains("Add --tls") == true)
        #expect(try choice().advice(on: .tlsMismatch(""))?.contains("--client-certificate") == true)
    }

    // MARK: The file

    @Test func aWrittenFileIsReadAsTheSameContexts() throws {
        let file = try ContextFile(parsing: Self.contexts, path: "contexts")
        let again = try ContextFile(parsing: file.text, path: "contexts")
        #expect(again.contexts == file.contexts && again.chosen == "production" && again.text == file.text)
        #expect(file.all.map(\.name) == ["local", "production", "test"])
    }

    @Test(arguments: [
        ("use = gone", "'use = gone' names a context that is not there"), ("[a\nb = c", "line 1: '[a' is not [NAME]"),
        ("[a b]", "'[a b]' is not [NAME]"),
        ("[a]\nbotstrap = x:1", "line 2: unknown setting 'botstrap'; did you mean 'bootstrap'?"),
        ("[a]\nwhat", "line 2: 'what' is neither"), ("[a]\nadmin = x\nadmin = y", "line 3: 'admin' is given twice"),
        ("[a]\n\n[a]", "line 3: context 'a' exists"), ("bootstrap = x:1", "line 1: before the first [NAME]"),
        ("use = local\nuse = local", "line 2: before the first [NAME]"),
    ])
    func errorsNameTheLineAndTheProblem(_ text: String, _ expected: String) {
        let error = #expect(throws: CommandError.self) { try ContextFile(parsing: text, path: "contexts") }
        let reason = error?.reason ?? ""
        #expect(reason.hasPrefix("contexts") && reason.contains(expected), "\(reason)")
    }

    @Test func contextsAreAddedChosenAndRemoved() throws {
        var file = try ContextFile(parsing: Self.contexts, path: "contexts")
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
