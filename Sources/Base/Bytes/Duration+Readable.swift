extension Duration {
    /// The duration for people, rounded down to two units: "250 ms", "42 s", "2 min 59 s", "3 h", "2 d 4 h". The web
    /// UI's `duration` writes the same.
    package var readable: String {
        guard wholeSeconds > 0 else { return wholeMilliseconds > 0 ? "\(wholeMilliseconds) ms" : "0 s" }
        let units: [(name: String, length: Duration)] = [
            ("d", .days(1)), ("h", .hours(1)), ("min", .minutes(1)), ("s", .seconds(1)),
        ]
        var rest = wholeSeconds
        var parts: [String] = []
        for unit in units.drop(while: { self < $0.length }).prefix(2) {
            let count = rest / unit.length.wholeSeconds
            rest %= unit.length.wholeSeconds
            if count > 0 { parts.append("\(count) \(unit.name)") }
        }
        return parts.joined(separator: " ")
    }
}
