import Foundation
import Testing

/// Scripts with commands and the exact trace that they must give. `HOLDFAST_REWRITE=1` writes today's trace into the
/// files: review the difference like code.
@Suite struct ScriptTests {
    static let directory = URL(fileURLWithPath: #filePath).deletingLastPathComponent().appendingPathComponent("Scripts")

    static func names() throws -> [String] {
        try FileManager.default.subpathsOfDirectory(atPath: directory.path).filter { $0.hasSuffix(".txt") }.sorted()
    }

    @Test func scriptsAreFound() throws {
        #expect(try Self.names().count >= 25)
    }

    @Test(arguments: try names()) func scriptGivesItsTrace(_ name: String) throws {
        let file = Self.directory.appendingPathComponent(name)
        let text = try String(contentsOf: file, encoding: .utf8)
        let played = Script.play(text)
        if ProcessInfo.processInfo.environment["HOLDFAST_REWRITE"] == "1" {
            try played.write(to: file, atomically: true, encoding: .utf8)
        }
        let expected = text.split(separator: "\n", omittingEmptySubsequences: false)
        let actual = played.split(separator: "\n", omittingEmptySubsequences: false)
        let line = zip(expected, actual).enumerated().first { $1.0 != $1.1 }
        let difference = line.map { "line \($0 + 1): expected '\($1.0)', got '\($1.1)'" }
        #expect(expected == actual, "\(difference ?? "length differs")")
    }
}

/// Lines of a script: `> ` begins a command, two spaces begin its expected output, all other lines are prose.
enum Script {
    static func play(_ text: String) -> String {
        let stage = Stage()
        var lines: [String] = []
        for line in text.split(separator: "\n", omittingEmptySubsequences: false).map(String.init) {
            if line.hasPrefix("  ") { continue }
            lines.append(line)
            guard line.hasPrefix("> ") else { continue }
            for output in stage.run(line.dropFirst(2).split(separator: " ").map(String.init)) {
                lines.append("  " + output)
            }
        }
        return lines.joined(separator: "\n")
    }
}
