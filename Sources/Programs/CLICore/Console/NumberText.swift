import HoldfastBytes

/// Formats numbers for people.
package enum NumberText {
    /// Number rounded to `digits` digits after the decimal point.
    package static func fixed(_ value: Double, _ digits: Int) -> String {
        guard value.isFinite, value.magnitude < 1e15 else { return "-" }
        var scale = 1
        for _ in 0..<digits { scale *= 10 }
        let scaled = Int((value * Double(scale)).rounded())
        let whole = "\(scaled.magnitude / UInt(scale))"
        let sign = scaled < 0 ? "-" : ""
        guard digits > 0 else { return sign + whole }
        let part = "\(scaled.magnitude % UInt(scale))"
        return sign + whole + "." + String(repeating: "0", count: digits - part.count) + part
    }

    /// Duration in milliseconds: "1.500 ms".
    static func milliseconds(_ duration: Duration) -> String { fixed(duration.fractional(.milliseconds), 3) + " ms" }

    /// Size in binary units: "12.3 GiB".
    package static func bytes(_ count: Int64) -> String {
        let units = ["B", "KiB", "MiB", "GiB", "TiB"]
        var value = Double(count)
        var unit = 0
        while value >= 1024, unit < units.count - 1 {
            value /= 1024
            unit += 1
        }
        return fixed(value, unit == 0 ? 0 : 1) + " " + units[unit]
    }

    /// Number with a noun: "1 record", "1,639 records".
    package static func count(_ number: some BinaryInteger, _ noun: String) -> String {
        "\(number.grouped) \(noun)" + (number == 1 ? "" : "s")
    }

    package static func grouped(_ number: Int) -> String { number.grouped }
}
