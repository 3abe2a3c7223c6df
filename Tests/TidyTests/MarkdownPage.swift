/// The parts of a Markdown file that `MarkdownRule` checks. Fenced code blocks are left out.
struct MarkdownPage {
    /// Text, and the number of its line.
    typealias Located = (text: String, line: Int)

    let file: SourceFile
    /// Lines outside code blocks, without their indentation.
    private(set) var lines: [Located] = []
    /// Texts between backticks.
    private(set) var codeSpans: [Located] = []
    /// The lines without their code spans.
    private(set) var prose: [Located] = []

    init(_ file: SourceFile) {
        self.file = file
        var isInBlock = false
        for (index, indented) in file.lines.enumerated() {
            let line = indented.drop { $0 == " " }
            if line.hasPrefix("```") {
                isInBlock.toggle()
            } else if !isInBlock {
                add(line, number: index + 1)
            }
        }
    }

    private mutating func add(_ line: Substring, number: Int) {
        var outside = ""
        for (index, part) in line.split(separator: "`", omittingEmptySubsequences: false).enumerated() {
            if index.isMultiple(of: 2) { outside += part } else { codeSpans.append((String(part), number)) }
        }
        lines.append((String(line), number))
        prose.append((outside, number))
    }

    /// Destinations of links and images, except those with a scheme such as `https:`.
    var relativeLinks: [Located] {
        var found: [Located] = []
        for (text, line) in prose {
            for range in text.ranges(of: "](") {
                let destination = text[range.upperBound...].prefix { $0 != ")" }
                if !destination.contains(":") { found.append((String(destination), line)) }
            }
        }
        return found
    }

    /// Anchors of the headings, as GitHub derives them.
    var anchors: [String] {
        lines.filter { $0.text.hasPrefix("#") }.map { heading in
            let title = heading.text.drop { $0 == "#" || $0 == " " }.lowercased()
            let kept = title.filter { $0.isLetter || $0.isNumber || " -_".contains($0) }
            return String(kept.map { $0 == " " ? "-" : $0 })
        }
    }

    /// Path in the repository that `link` leads to, and its anchor. A path that leaves the repository is nil.
    func resolve(_ link: String) -> (path: String?, anchor: String?) {
        let parts = link.split(separator: "#", maxSplits: 1, omittingEmptySubsequences: false)
        let anchor = parts.count > 1 ? String(parts[1]) : nil
        if parts[0].isEmpty { return (file.path, anchor) }
        if link.hasPrefix("/") { return (nil, anchor) }
        var components = Array(file.components.dropLast())
        for component in parts[0].split(separator: "/") where component != "." {
            if component != ".." {
                components.append(component)
            } else if components.popLast() == nil {
                return (nil, anchor)
            }
        }
        return (components.joined(separator: "/"), anchor)
    }
}
