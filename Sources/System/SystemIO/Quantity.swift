/// Kind of a number that people may write with a unit, such as `7d` or `1GiB`.
package enum Quantity: Sendable {
    case bytes, milliseconds, seconds, minutes, hours

    private static let sizes: [Substring: Int] = [
        "b": 1, "k": 1_000, "m": 1_000_000, "g": 1_000_000_000, "t": 1_000_000_000_000,
        "ki": 1 << 10, "mi": 1 << 20, "gi": 1 << 30, "ti": 1 << 40,
    ]
    private static let times: [Substring: Int] = [
        "ms": 1, "s": 1_000, "m": 60_000, "h": 3_600_000, "d": 86_400_000, "w": 604_800_000,
    ]

    /// Derives the kind from the name of a flag, setting, rate quota or queue argument; nil if the name has no unit.
    package init?(of name: String) {
        let words = name.lowercased().split { ".-_".contains($0) }
        if words.contains("bytes") || words.contains("byte") {
            self = .bytes
            return
        }
        switch words.last {
        case "ms", "ttl", "expires": self = .milliseconds
        case "s", "seconds": self = .seconds
        case "minutes": self = .minutes
        case "hours": self = .hours
        default: return nil
        }
    }

    /// End of an error message about a wrong value.
    package var advice: String {
        self == .bytes ? "; sizes such as 64MiB also work" : "; durations such as 2h or 7d also work"
    }

    /// Converts a plain number, or parts such as `1h30m` and `1.5GiB`. Nil unless the result is a whole number.
    package func parse(_ text: String) -> Int? {
        if let number = Int(text) { return number }
        var rest = text[...]
        var total = 0.0
        repeat {
            let digits = rest.prefix { "0123456789.".contains($0) }
            rest = rest.dropFirst(digits.count).drop(while: \.isWhitespace)
            let unit = rest.prefix(while: \.isLetter)
            guard let number = Double(digits), let factor = factor(of: unit) else { return nil }
            total += number * Double(factor)
            rest = rest.dropFirst(unit.count).drop(while: \.isWhitespace)
        } while !rest.isEmpty
        let own: [Quantity: Substring] = [.seconds: "s", .minutes: "m", .hours: "h"]
        // A tiny value must not become 0, which often has a special meaning.
        if total > 0, total < 1 { return nil }
        return Int(exactly: total.rounded() / Double(own[self].flatMap { Self.times[$0] } ?? 1))
    }

    /// Sizes follow Kubernetes, in any letter case and with an optional B. Times keep their case: M may be a month.
    private func factor(of unit: Substring) -> Int? {
        guard self == .bytes else { return Self.times[unit] }
        let name = unit.lowercased()
        return Self.sizes[name.hasSuffix("b") && !name.hasPrefix("b") ? name.dropLast() : name[...]]
    }
}
