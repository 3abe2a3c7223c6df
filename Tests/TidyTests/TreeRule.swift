/// Rules for the top level of the repository, for empty modules and for the manifest.
enum TreeRule {
    private static let allowed: Set<String> = [
        "Package.swift", "Sources", "Tests", "cluster", "docker", "README.md", "LICENSE",
    ]
    private static let declarations: Set<String> = [
        "struct", "class", "enum", "protocol", "actor", "extension", "func", "typealias",
    ]

    static func checkTopLevel(_ names: [String]) -> [Violation] {
        names.filter { !allowed.contains($0) }.map {
            Violation(path: $0, line: 0, rule: "top level", words: "does not belong there")
        }
    }

    /// A module or test target that declares nothing and runs nothing is a placeholder.
    static func checkPlaceholders(_ repository: Repository) -> [Violation] {
        var folders: [String: [SourceFile]] = [:]
        for file in repository.files {
            if let folder = file.targetFolder, folder != "Tests/Formats" { folders[folder, default: []].append(file) }
        }
        return folders.keys.sorted().compactMap { folder in
            let files = folders[folder, default: []]
            // The module of a system library has only a header that includes the library's own.
            let isC = files.contains { $0.path.hasSuffix(".c") || $0.stem == "shim" }
            let declares = files.contains { $0.tokens.contains { declarations.contains($0.text) } }
            let isProgram = files.contains { $0.name == "main.swift" && !$0.tokens.isEmpty }
            if isC || declares || isProgram { return nil }
            return Violation(path: folder, line: 0, rule: "placeholder", words: "declares nothing")
        }
            + repository.files.filter { $0.stem == "Placeholder" || isEmpty($0) }.map {
                $0.violation(0, "placeholder", "an empty file or one that says it is a placeholder")
            }
    }

    /// A level that adds no code or setting has an empty list of them.
    private static func isEmpty(_ file: SourceFile) -> Bool {
        file.bytes.isEmpty && file.targetFolder != "Tests/Formats"
    }

    /// Finds package dependencies.
    static func checkManifest(_ file: SourceFile) -> [Violation] {
        let tokens = file.tokens
        return tokens.indices.filter {
            tokens[$0].text == "package" && tokens.text(at: $0 - 1) == "." && tokens.text(at: $0 + 1) == "("
        }.map { file.violation(tokens[$0].line, "manifest", "a package dependency") }
    }
}
