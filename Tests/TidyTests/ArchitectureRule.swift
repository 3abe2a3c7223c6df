/// The folders in `Sources`, and the tree and the picture of the architecture page, agree with `Package.swift`.
enum ArchitectureRule {
    static let page = "Sources/Handbook/Internals/Architecture.md"

    static func check(_ files: [SourceFile]) -> [Violation] {
        let table = modules(in: files.first { $0.path == "Package.swift" }?.lines ?? [])
        let section = (files.first { $0.path == page }?.lines ?? []).drop { $0 != "## The layers" }
        func block(_ kind: String) -> [String] {
            Array(section.drop { $0 != "```" + kind }.dropFirst().prefix { $0 != "```" })
        }
        let folders = Set(table.map(\.folder))
        let drawn = Set(files.filter(\.isSwift).compactMap(\.module))
        let arrows = table.filter { drawn.contains($0.name) }.flatMap { module in
            module.dependencies.filter(drawn.contains).map { "\(module.name) --> \($0)" }
        }
        let existing = files.filter { $0.module != nil }.compactMap(\.targetFolder)
        return compare(Set(existing), with: folders, in: "Sources")
            + compare(leaves(ofTree: block("text")), with: folders.union(["Sources/Handbook"]), in: page)
            + compare(Set(block("mermaid").flatMap(Self.arrows(in:))), with: Set(arrows), in: page)
    }

    private static func compare(_ found: Set<String>, with wanted: Set<String>, in path: String) -> [Violation] {
        found.symmetricDifference(wanted).sorted().map {
            let words = wanted.contains($0) ? "lacks \($0), which Package.swift has" : "\($0) is not in Package.swift"
            return Violation(path: path, line: 0, rule: "architecture", words: words)
        }
    }

    /// The rows of the manifest's table `modules`.
    private static func modules(in lines: [String]) -> [(name: String, folder: String, dependencies: [String])] {
        let table = lines.drop { !$0.hasPrefix("let modules") }.prefix { $0 != "]" }.joined(separator: "\n")
        return table.split(separator: "\n    \"").dropFirst().flatMap { layer in
            layer.split(separator: "name: \"").dropFirst().map { row in
                let name = row.prefix { $0 != "\"" }
                let folder = ["Sources", layer.prefix { $0 != "\"" }, name].filter { !$0.isEmpty }
                let list = row.split(separator: "dependencies: [").dropFirst().first?.prefix { $0 != "]" } ?? ""
                let dependencies = list.split { $0.isWhitespace || $0 == "," || $0 == "\"" }
                return (String(name), folder.joined(separator: "/"), dependencies.map(String.init))
            }
        }
    }

    /// Paths of the lines that have no line below them. Each level is indented by two spaces.
    private static func leaves(ofTree lines: [String]) -> Set<String> {
        var path: [Substring] = []
        var leaves: Set<String> = []
        for line in lines {
            let depth = line.prefix { $0 == " " }.count / 2
            path = Array(path.prefix(depth))
            leaves.remove(path.joined(separator: "/"))
            path.append(line.dropFirst(2 * depth).prefix { $0 != "/" })
            leaves.insert(path.joined(separator: "/"))
        }
        return leaves
    }

    /// The single arrows of a line such as `A --> B & C`.
    private static func arrows(in line: String) -> [String] {
        let words = line.split { $0 == " " || $0 == "&" }
        return words.dropFirst().first == "-->" ? words.dropFirst(2).map { "\(words[0]) --> \($0)" } : []
    }
}
