import HoldfastTestTiers
import Testing

@testable import HoldfastCLI
@testable import HoldfastCLICore

struct SynonymTests {
    private func parse(_ line: String) throws(CommandError) -> Arguments {
        let words = line.split(separator: " ").map(String.init)
        guard let found = Command.all.named(by: words) else { throw .usage("no such command") }
        return try Arguments(found.rest, for: found.command)
    }

    @Test(arguments: [
        ("topic ls -b a:1", "bootstrap", "a:1"), ("topic create t -p 3", "partitions", "3"),
        ("topic create t -c a=1", "config", "a=1"), ("consume t -c1", "count", "1"),
        ("topic consume t -p=2", "partition", "2"), ("consume -Ceq -G g t", "group", "g"),
        ("consume t -o start", "from", "earliest"), ("consume t -o-5", "from", "-5"),
        ("consume t -o s@5", "from", "@5"), ("consume t -o @-1h", "from", "1h"),
        ("consume t --offset=@2001-02-03", "from", "2001-02-03Z"), ("trace t -o 7", "offset", "7"),
        ("produce t -K=", "key-separator", "="), (#"produce t -K\t"#, "key-separator", "\t"),
        ("produce t -H a:b:c", "header", "a=b:c"), ("produce t -H a=b:c", "header", "a=b:c"),
        ("queue create q -J", "json", "true"), ("queue peek q -n 2", "limit", "2"),
    ])
    func aSynonymSetsItsFlag(_ line: String, _ flag: String, _ value: String) throws {
        let given = try parse(line).given(flag)
        #expect(given == value)
    }

    @Test(arguments: [
        ("consume t -X a=b", "--bootstrap"), ("consume t -K:", "-f '%o"), ("consume t -o +3", "--from OFFSET"),
        ("consume t -o 1:5", "--until"), ("consume t -o @-2h:-1h", "--since"), ("consume t -o stored", "--group"),
        ("consume t -e --follow", "not both"), ("produce t -H a:b=c", "--header 'a=b=c'"),
        ("produce t -f %v", "--json"), ("topic add-partitions t -n 2", "--total"), ("topic list -o json", "--json"),
        ("topic delete -test", "after '--'"), ("consume t -b a --brokers b", "twice"), ("serve -b a", "unknown flag"),
    ])
    func aWrongGuessSaysWhatToType(_ line: String, _ advice: String) {
        let reason = #expect(throws: CommandError.self) { try parse(line) }?.reason
        #expect(reason?.contains(advice) == true)
    }

    @Test(arguments: ["%T %v", "%e", "%V{big32}", "%h{", #"%v\x4"#])
    func aFormatWithoutOneMeaningIsRefused(_ format: String) {
        #expect(throws: CommandError.self) { try FormatPart.parse(format) }
    }

    @Test func theFormatJSONIsNeverPrintedAsAWord() throws {
        for line in ["consume t -g g -f json --print-key", "queue take q -f json"] {
            let arguments = try parse(line)
            #expect(throws: CommandError.self) { try MessageFormat(arguments) }
        }
    }

    @Test func completionsKnowTheSynonyms() {
        let completion = Completion(commands: Command.all) { flag, cluster in
            [([flag] + cluster).joined(separator: " ")]
        }
        let lines = [["queue", "cr"], ["consume", "--brok"], ["topic", "consume", "-b", "a", "-t", ""]]
        let offered = lines.map { completion.candidates(for: $0).map(\.word) }
        #expect(offered == [["create"], ["--brokers"], ["topic -b a"]])
    }

    @Test(.slow) func helpPagesAndHandbookHaveEveryAcceptedWord() throws {
        let root = #filePath.split(separator: "/").dropLast(4).reduce("") { $0 + "/" + $1 }
        let bytes = try TextFile.bytes(root + "/Sources/Handbook/Guides/CommandLine.md", limit: 1 << 20)
        let quoted = Set(String(decoding: bytes, as: UTF8.self).split(separator: "`").map(String.init))
        let common = try CommandLineTool.holdfast.help(for: ["flags"])
        var accepted: Set<String> = []
        for command in Command.all {
            let text = command.helpPage(in: "holdfast") + (command.flags.contains(where: \.isClusterFlag) ? common : "")
            let page = Set(text.split { " ,\n".contains($0) }.map(String.init))
            let words = Set(command.flags.flatMap(command.synonyms) + command.usualSwitches)
            let missing = words.subtracting(page)
            #expect(missing.isEmpty, "\(command.name)")
            accepted.formUnion(words)
            accepted.formUnion(command.otherNames.filter { !$0.hasSuffix(" ls") && !$0.hasSuffix(" rm") })
        }
        let undocumented = accepted.subtracting(quoted)
        #expect(accepted.count > 30 && undocumented.isEmpty)
    }
}
