import Glibc
import HoldfastBytes
import HoldfastCSystem

/// Converts between dates as programs print them and milliseconds since 1970.
package enum CalendarTime {
    /// The formats of ISO 8601 and of `date`, without fraction and zone. A longer one comes before its prefix.
    private static let formats = [
        "%Y-%m-%dT%H:%M:%S", "%Y-%m-%d %H:%M:%S", "%Y-%m-%dT%H:%M", "%Y-%m-%d %H:%M", "%Y-%m-%d",
        "%a %b %d %I:%M:%S %p %Y", "%a %b %d %H:%M:%S %Y", "%a %d %b %Y %I:%M:%S %p", "%a %d %b %H:%M:%S %Y",
        "%a, %d %b %Y %H:%M:%S", "%a %d %b %Y %H:%M:%S",
    ]

    /// Returns nil if `text` is no date. A date without a zone is local. A zone's name counts only if it is UTC or the
    /// local one, because names such as CST stand for several zones.
    package static func parse(_ text: String) -> Int64? {
        var words = text.split(separator: " ")
        let isZoneName = { (word: Substring) in word.count >= 3 && word.allSatisfy(\.isUppercase) }
        let zoneName = words.lastIndex(where: isZoneName).map { String(words.remove(at: $0)) }
        // In a zone without a name, `date` prints the offset before the year.
        if words.count > 2, words[words.count - 2].first.map("+-".contains) == true {
            words.swapAt(words.count - 2, words.count - 1)
        }
        let (whole, milliseconds) = takeFraction(from: ByteString(words.joined(separator: " ")))
        for format in formats {
            var parts = tm()
            guard let zone = read(whole.description, format, into: &parts) else { continue }
            guard let seconds = seconds(parts, offset: zone, zoneName: zoneName) else { return nil }
            return Duration.seconds(seconds).wholeMilliseconds + milliseconds
        }
        return nil
    }

    /// Formats a time in UTC: "2026-03-01T14:30:00.000Z". Gives "-" for a time before 1970.
    package static func iso(_ time: Int64) -> String {
        var seconds = Int(time.converted(from: .milliseconds, to: .seconds))
        var parts = tm()
        guard time >= 0, gmtime_r(&seconds, &parts) != nil else { return "-" }
        var text = [UInt8](repeating: 0, count: 64)
        let count = strftime(&text, 64, "%Y-%m-%dT%H:%M:%S.", &parts)
        return String(decoding: text[..<count], as: UTF8.self) + "00\(time)".suffix(3) + "Z"
    }

    /// Removes the fraction after HH:MM:SS, for which `strptime` has no format.
    private static func takeFraction(from text: ByteString) -> (rest: ByteString, milliseconds: Int64) {
        let colon = UInt8(ascii: ":")
        let point = text.indices.first { $0 >= 6 && ".,".utf8.contains(text[$0]) && text[$0 - 6] == colon }
        guard let point, case let digits = text.dropFirst(point + 1).leadingDigits, !digits.isEmpty else {
            return (text, 0)
        }
        let rest = [text.prefix(point), text.dropFirst(point + 1 + digits.count)].joined(separator: "")
        return (rest, Int64("\(digits)00".prefix(3)) ?? 0)
    }

    /// Returns the text that follows the format; nil if it does not fit.
    private static func read(_ text: String, _ format: String, into parts: inout tm) -> String? {
        text.withCString { holdfast_parse_time($0, format, &parts).map { String(cString: $0) } }
    }

    private static func seconds(_ parts: tm, offset: String, zoneName: String?) -> Int? {
        var date = parts
        let inUTC = timegm(&date)
        // The C library accepts 30 February.
        guard date.tm_mday == parts.tm_mday, date.tm_min == parts.tm_min else { return nil }
        if !offset.isEmpty {
            var zone = tm()
            guard read(offset, "%z", into: &zone) == "", Duration.seconds(abs(zone.tm_gmtoff)) < .days(1) else {
                return nil
            }
            return inUTC - zone.tm_gmtoff
        }
        if zoneName == "UTC" || zoneName == "GMT" { return inUTC }
        // The hour before the end of summer time comes twice, and only the zone's name tells which one is meant.
        for isSummer: Int32 in zoneName == nil ? [-1] : [0, 1] {
            var local = parts
            local.tm_isdst = isSummer
            let seconds = mktime(&local)
            let fits = local.tm_isdst == isSummer && local.tm_zone.map { String(cString: $0) } == zoneName
            if zoneName == nil || fits { return seconds }
        }
        return nil
    }
}
