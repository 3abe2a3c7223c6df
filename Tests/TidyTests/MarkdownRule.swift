/// Pages read well as plain Markdown, and all that they refer to exists.
struct MarkdownRule {
    private static let index = "Sources/Handbook/README.md"
    private static let topFolders = ["Sources/", "Tests/", "cluster/", "docker/"]

    private let pages: [MarkdownPage]
    /// Paths of all files and folders.
    private var paths: Set<String> = []

    init(_ repository: Repository) {
        pages = repository.files.filter { $0.name.hasSuffix(".md") }.map(MarkdownPage.init)
        for path in repository.paths {
            let components = path.split(separator: "/")
            for last in components.indices { paths.insert(components[...last].joined(separator: "/")) }
        }
    }

    /// Each relative link and image leads to a file or folder, and each anchor to a heading.
    func checkLinks() -> [Violation] {
        pages.flatMap { page in
            page.relativeLinks.compactMap { link -> Violation? in
                let (path, anchor) = page.resolve(link.text)
                guard let path, paths.contains(path) else {
                    return page.file.violation(link.line, "link", "\(link.text) leads to no file")
                }
                guard let anchor, self.page(at: path)?.anchors.contains(anchor) != true else { return nil }
                return page.file.violation(link.line, "link", "\(link.text) leads to no heading")
            }
        }
    }

    /// A path in backticks exists if it begins with a folder of the top level. Arguments may follow it.
    func checkPaths() -> [Violation] {
        pages.flatMap { page in
            page.codeSpans.compactMap { span -> Violation? in
                guard Self.topFolders.contains(where: span.text.hasPrefix) else { return nil }
                let path = span.text.prefix { $0 != " " }.split(separator: "/").joined(separator: "/")
                return paths.contains(path) ? nil : page.file.violation(span.line, "path", "\(path) does not exist")
            }
        }
    }

    /// Finds links and directives that only DocC understands.
    func checkSyntax() -> [Violation] {
        pages.flatMap { page in
            let symbolLinks = page.lines.filter { $0.text.contains("``") }
            let others = page.prose.filter { line in
                let isDirective = line.text.hasPrefix("@") && line.text.dropFirst().first?.isUppercase == true
                return isDirective || line.text.contains("<doc:") || line.text.contains("](doc:")
            }
            return (symbolLinks + others).map { page.file.violation($0.line, "markdown", "only DocC can show this") }
        }
    }

    /// Links within the handbook lead from its index to each of its pages.
    func checkReachability() -> [Violation] {
        var reached: Set<String> = []
        var pending = [Self.index]
        while let path = pending.popLast() {
            guard let page = page(at: path), page.file.isInHandbook, reached.insert(path).inserted else { continue }
            pending += page.relativeLinks.compactMap { page.resolve($0.text).path }
        }
        return pages.map(\.file).filter { $0.isInHandbook && !reached.contains($0.path) }.map {
            $0.violation(0, "handbook", "cannot be reached from \(Self.index)")
        }
    }

    /// A module has at most one page.
    func checkModules() -> [Violation] {
        let files = pages.map(\.file).filter { $0.module != nil }
        return files.filter { file in files.count { $0.module == file.module } > 1 }.map {
            $0.violation(0, "handbook", "one of several pages of its module: merge it, or move it to the handbook")
        }
    }

    private func page(at path: String) -> MarkdownPage? { pages.first { $0.file.path == path } }
}
