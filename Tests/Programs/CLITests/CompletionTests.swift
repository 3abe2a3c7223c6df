import Testing

@testable import HoldfastCLI
@testable import HoldfastCLICore

struct CompletionTests {
    private func offered(_ words: String...) -> [String] {
        Completion(commands: Command.all).candidates(for: words).map(\.word)
    }

    @Test func commandsAreCompletedWordByWord() {
        #expect(offered("to") == ["topic", "token"])
        #expect(offered("topic", "d") == ["describe", "delete"])
        #expect(offered("help", "topic", "cr") == ["create"])
        #expect(offered("help", "fl") == ["flags"])
        #expect(offered("nonsense", "").isEmpty)
    }

    @Test func flagsAndTheirValuesAreCompleted() {
        #expect(offered("topic", "create", "--part") == ["--partitions"])
        #expect(offered("topic", "create", "t", "--partitions", "1", "--part").isEmpty)
        #expect(offered("produce", "t", "--acks", "") == ["none", "leader", "quorum", "0", "1", "all"])
        #expect(offered("bench", "t", "--acks", "a") == ["all"])
        #expect(offered("consume", "t", "--from", "e") == ["earliest"])
        #expect(offered("topic", "list", "--sasl-mechanism", "SCRAM-SHA-5") == ["SCRAM-SHA-512"])
        #expect(offered("completion", "") == ["bash", "zsh", "fish"])
        // The shell itself completes file names.
        #expect(offered("topic", "list", "--tls-ca", "").isEmpty)
    }

    @Test func topicNamesComeFromTheClusterOfTheCommandLine() {
        var asked: [[String]] = []
        let completion = Completion(commands: Command.all) { flag, cluster in
            asked.append([flag] + cluster)
            return ["orders", "other"]
        }
        let words = ["topic", "describe", "--json", "--bootstrap", "a:1", "--tls", "--login", "b", "or"]
        #expect(completion.candidates(for: words).map(\.word) == ["orders"])
        #expect(asked == [["topic", "--bootstrap", "a:1", "--tls", "--login", "b"]])
    }

    @Test func everyCommandAndEveryFlagIsOffered() {
        for command in Command.all {
            let words = command.name.split(separator: " ").map(String.init)
            for place in words.indices {
                let found = Completion(commands: Command.all).candidates(for: Array(words[..<place]) + [""])
                #expect(found.contains { $0.word == words[place] && !$0.help.isEmpty }, "\(command.name)")
            }
            let found = Completion(commands: Command.all).candidates(for: words + ["--"]).map(\.word)
            #expect(found == command.flags.map { "--" + $0.name }, "\(command.name)")
        }
    }

    @Test func everyValueOfAFlagIsOffered() throws {
        for shell in Shell.allCases { #expect(offered("completion", shell.rawValue) == [shell.rawValue]) }
        #expect(offered("produce", "t", "--compression", "").count == 5)
    }
}
