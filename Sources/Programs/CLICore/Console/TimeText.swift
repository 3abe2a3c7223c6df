import Glibc
import HoldfastBytes
import HoldfastSystemIO

/// Converts between text and times in milliseconds since 1970.
package enum TimeText {
    package static let help = """
        TIME is an age (10m, 7d), 'now', a local time (2026-03-01, 2026-03-01T14:30), a time with a zone suffix
        (Z, +01:00), or a Unix timestamp (@MILLISECONDS).
        """

    /// Start of the command. All ages count from it.
    private static let start = SystemClock.wallMilliseconds

    static func parse(_ text: String, _ flag: String, now: Int64 = start) throws(CommandError) -> Int64 {
        if text == "now" { return now }
        if text.hasPrefix("@"), let time = Int64(text.dropFirst()), time >= 0 {
            guard 1_000_000_000..<10_000_000_000 ~= time else { return time }
            throw .usage("--\(flag) '\(text)' is in 1970; give milliseconds, not seconds")
        }
        if Int(text) == nil, let age = Quantity.milliseconds.parse(text) { return max(now - Int64(age), 0) }
        guard let time = date(text), time >= 0 else {
            throw .usage("--\(flag) '\(text)' is not a time, such as 10m, 2026-03-01T14:30 or @MILLISECONDS")
        }
        return time
    }

    private static func date(_ text: String) -> Int64? {
        let clock = text.dropFirst(10).prefix { !"Z+-".contains($0) }
        let local = text.prefix(10) + clock
        let zone = text.dropFirst(10 + clock.count)
        guard [10, 16, 19, 21, 22, 23].contains(local.count) else { return nil }
        let full = String(local.map { $0 == " " ? "T" : $0 }) + "T00:00:00.000Z".dropFirst(clock.count)
        let numbers = full.split { !$0.isNumber }.compactMap { Int32($0) }
        guard numbers.count == 7 else { return nil }
        var parts = tm()
        parts.tm_year = numbers[0] - 1900
        parts.tm_mon = numbers[1] - 1
        parts.tm_mday = numbers[2]
        parts.tm_hour = numbers[3]
        parts.tm_min = numbers[4]
        parts.tm_sec = numbers[5]
        let time = { (whole: Int) in Duration.seconds(whole).wholeMilliseconds + Int64(numbers[6]) }
        let seconds = timegm(&parts)
        // The C library accepts 30 February.
        guard iso(time(seconds)) == full else { return nil }
        parts.tm_isdst = -1
        if zone.isEmpty || zone == "Z" { return time(zone.isEmpty ? mktime(&parts) : seconds) }
        let shift = zone.dropFirst().split(separator: ":").compactMap { UInt8($0).map(Int.init) }
        guard zone.count == 6, zone.first != "Z", shift.count == 2, shift[0] < 24, shift[1] < 60 else { return nil }
        let ahead = Quantity.seconds.parse("\(shift[0])h\(shift[1])m")
        return ahead.map { time(zone.first == "+" ? seconds - $0 : seconds + $0) }
    }

    /// Formats a time in UTC: "2026-03-01T14:30:00.000Z".
    package static func iso(_ time: Int64) -> String {
        var seconds = Int(time.converted(from: .milliseconds, to: .seconds))
        var parts = tm()
        guard time >= 0, gmtime_r(&seconds, &parts) != nil else { return "-" }
        var text = [UInt8](repeating: 0, count: 64)
        let count = strftime(&text, 64, "%Y-%m-%dT%H:%M:%S.", &parts)
        return String(decoding: text[..<count], as: UTF8.self) + "00\(time)".suffix(3) + "Z"
    }
}
