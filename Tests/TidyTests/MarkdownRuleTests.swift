import Testing

/// Each check of `MarkdownRule` rejects a hand-made bad sample and accepts a good one beside it.
@Suite struct MarkdownRuleTests {
    private func rule(_ texts: KeyValuePairs<String, String>) -> MarkdownRule {
        MarkdownRule(Repository(files: texts.map { SourceFile(path: $0.key, text: $0.value) }))
    }

    /// A repository in which one page has `text`.
    private func rule(page text: String) -> MarkdownRule {
        rule([
            "Sources/Handbook/Use/A.md": "# Own title\n" + text, "Sources/Handbook/a.png": "", "cluster/up": "",
            "Sources/Handbook/Run/B.md": "## 2. Use `acks=all`, or not?\n```\n# comment\n```",
        ])
    }

    @Test(arguments: [
        "[b](../Run/B.md)", "![a](../a.png)", "[b](../Run/B.md#2-use-acksall-or-not)", "[a](#own-title)",
        "[`a`](./A.md)", "[folder](../../../cluster/)", "[web](https://example.com/a)", "`[a](none)`",
        "```\n[a](none)\n```",
    ])
    func linksToFilesAndHeadingsAreAccepted(text: String) {
        #expect(rule(page: text).checkLinks().isEmpty)
    }

    @Test(arguments: [
        "[b](B.md)", "![a](a.png)", "[b](../Run/B.md#own-title)", "[a](#none)", "[b](../Run/B.md#comment)",
        "[a](A.md) and [`c`](C.md)", "[up](../../../../cluster/up)", "[a](/A.md)", "[a](../a.png#top)",
    ])
    func brokenLinksAreRejected(text: String) {
        #expect(rule(page: text).checkLinks().map(\.line) == [2])
    }

    @Test(arguments: [
        ("`cluster/up --fresh`", 0), ("`Sources/Handbook/`", 0), ("`other/file`", 0), ("cluster/down", 0),
        ("`cluster/down`", 1), ("`Sources/Hand`", 1), ("`Tests/A.swift` and `docker/b`", 2),
    ])
    func pathsInBackticksMustExist(text: String, violations: Int) {
        #expect(rule(page: text).checkPaths().count == violations)
    }

    @Test(arguments: [
        ("see <doc:B>", 1), ("[b](doc:B)", 1), ("a ``Raft/Raft``", 1), ("  @Metadata {", 1), ("a `Raft`", 0),
        ("`@Test` marks a test", 0), ("```swift\n@Test func a() {}\n```", 0),
    ])
    func syntaxOfDocCIsRejected(text: String, violations: Int) {
        #expect(rule(page: text).checkSyntax().count == violations)
    }

    @Test func pagesThatTheIndexDoesNotLeadToAreRejected() {
        let found = rule([
            "Sources/Handbook/README.md": "[a](A.md) [top](../../README.md)", "README.md": "[c](Sources/Handbook/C.md)",
            "Sources/Handbook/A.md": "[b](B.md#b) [back](README.md)", "Sources/Handbook/B.md": "# B",
            "Sources/Handbook/C.md": "[a](A.md)",
        ]).checkReachability()
        #expect(found.map(\.path) == ["Sources/Handbook/C.md"])
    }

    @Test func aSecondPageOfAModuleIsRejected() {
        let found = rule([
            "Sources/Raft/Raft.docc/Raft.md": "", "Sources/Raft/Notes.md": "", "Sources/Node/Node.docc/Node.md": "",
            "Sources/Handbook/A.md": "", "Sources/Handbook/B.md": "",
        ]).checkModules()
        #expect(found.map(\.path) == ["Sources/Raft/Raft.docc/Raft.md", "Sources/Raft/Notes.md"])
    }
}
