/// Words, paths and calls that must not be committed.
enum TextRule {
    /// Put together from pieces, so that this file does not break its own rule.
    private static let markers = ["TO" + "DO", "FIX" + "ME", "XX" + "X"]
    private static let machinePaths = ["ho" + "me", "ro" + "ot", "Us" + "ers", "wo" + "rk"].map { "/" + $0 + "/" }

    static func check(_ file: SourceFile) -> [Violation] {
        file.lines.enumerated().flatMap { index, line -> [Violation] in
            guard markers.contains(where: line.containsASCII) || machinePaths.contains(where: line.containsASCII)
            else { return [] }
            let words = line.split { !($0.isLetter || $0.isNumber || $0 == "_") }
            let marked = markers.filter { marker in words.contains { $0 == marker } }.map {
                file.violation(index + 1, "unfinished", "\($0): finish it, or make it an issue")
            }
            return marked
                + machinePaths.filter { isAbsolute($0, in: line) }.map {
                    file.violation(index + 1, "machine path", "\($0)… exists on one machine only")
                }
        }
    }

    /// Whether `line` has an absolute path that begins with `path`. Relative paths may contain the same characters.
    private static func isAbsolute(_ path: String, in line: String) -> Bool {
        var rest = Substring(line)
        while let range = rest.firstRange(of: path) {
            let before = line[..<range.lowerBound].last
            if before.map({ !($0.isLetter || $0.isNumber || "._-}/$".contains($0)) }) ?? true { return true }
            rest = rest[range.upperBound...]
        }
        return false
    }

    /// Calls that only let time pass.
    static let waits = ["sleep", "usleep", "nanosleep"]

    /// Checks that print no message in a release build, or are left out there.
    static let silentStops = ["precondition", "preconditionFailure", "assert", "assertionFailure"]

    private static func declaresGlobal(_ line: String) -> Bool {
        let words = line.split(separator: " ")
        return words.contains("let") && (words.contains("static") || line.first != " ")
    }

    /// Finds swallowed errors, global mutexes, Unicode names, checks without a message, and tests that sleep instead of
    /// waiting for a condition. Only for Swift files.
    static func checkCode(_ file: SourceFile) -> [Violation] {
        let tokens = file.tokens
        return tokens.indices.compactMap { index in
            let token = tokens[index]
            if token.text == "try", tokens.text(at: index + 1) == "?" {
                return file.violation(token.line, "swallowed error", "try" + "? throws the reason away")
            }
            if ["Mutex", "Atomic"].contains(token.text), declaresGlobal(file.codeLines[token.line - 1]) {
                return file.violation(
                    token.line, "global mutex", "Swift 6.3 may replace its first value by zeros; put it into a class")
            }
            if token.text == "properties", tokens.text(at: index + 1) == ".", tokens.text(at: index + 2) == "name" {
                return file.violation(token.line, "Unicode name", "docker/package leaves out the table of names")
            }
            guard tokens.text(at: index + 1) == "(" else { return nil }
            let isTest = file.path.hasPrefix("Tests/")
            if isTest, waits.contains(token.text) {
                return file.violation(token.line, "sleep in a test", "wait for a condition, with a deadline")
            }
            if !isTest, silentStops.contains(token.text) {
                return file.violation(token.line, "silent stop", "use guard … else { fatalError(…) } instead")
            }
            return nil
        }
    }
}
