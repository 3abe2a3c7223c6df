import Glibc

/// One file of the repository.
struct SourceFile {
    /// Path relative to the repository, separated by `/`.
    let path: String
    let bytes: [UInt8]
    /// The text, line by line.
    let lines: [String]
    /// The same lines with comments and string literals blanked. Files other than Swift have their plain lines here.
    let codeLines: [String]
    let tokens: [Token]

    init(path: String, text: String) {
        self.init(path: path, bytes: Array(text.utf8))
    }

    init(path: String, bytes: [UInt8]) {
        self.path = path
        self.bytes = bytes
        lines = Self.split(bytes)
        if path.hasSuffix(".swift") {
            let code = CodeMask.code(of: bytes)
            codeLines = Self.split(code)
            tokens = Token.read(code)
        } else {
            codeLines = lines
            tokens = []
        }
    }

    var isSwift: Bool { path.hasSuffix(".swift") }
    var isInHandbook: Bool { path.hasPrefix("Sources/Handbook/") }
    var components: [Substring] { path.split(separator: "/") }
    var name: String { components.last.map(String.init) ?? path }
    var stem: String { name.split(separator: ".").first.map(String.init) ?? name }

    /// The folder of the module or the tests that the file belongs to. The handbook is no module.
    var targetFolder: String? {
        let folders = components.dropLast()
        guard folders.first == "Sources" || folders.first == "Tests", !isInHandbook else { return nil }
        let last = folders.dropFirst().firstIndex { !Layers.folders.contains($0) }
        return last.map { folders[...$0].joined(separator: "/") }
    }

    /// The module of a file below Sources, else nil.
    var module: String? {
        path.hasPrefix("Sources/") ? targetFolder?.split(separator: "/").last.map(String.init) : nil
    }

    func violation(_ line: Int, _ rule: String, _ words: String) -> Violation {
        Violation(path: path, line: line, rule: rule, words: words)
    }

    private static func split(_ bytes: [UInt8]) -> [String] {
        var lines = bytes.split(separator: UInt8(ascii: "\n"), omittingEmptySubsequences: false)
            .map { String(decoding: $0, as: UTF8.self) }
        if lines.last?.isEmpty == true { lines.removeLast() }
        return lines
    }
}

extension String {
    /// Like `contains(_:)`, but much faster, because it compares bytes. Neither string may have a zero byte.
    func containsASCII(_ text: String) -> Bool { strstr(self, text) != nil }
}
