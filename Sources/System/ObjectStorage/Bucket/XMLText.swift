import Glibc
import HoldfastBytes

/// Reads the XML of S3 and STS. The elements that we need have no attributes, and do not contain themselves.
struct XMLText {
    private let bytes: ByteSlice

    init(_ bytes: ByteSlice) { self.bytes = bytes }

    /// Contents of the first `limit` elements with this name, at any depth.
    func elements(_ name: String, limit: Int) -> [XMLText] {
        let opening = ByteSlice(utf8: "<\(name)>")
        let closing = ByteSlice(utf8: "</\(name)>")
        var found: [XMLText] = []
        var position = 0
        while found.count < limit, let start = find(opening, from: position).map({ $0 + opening.count }),
            let end = find(closing, from: start)
        {
            found.append(XMLText(bytes.slice(start, end - start)))
            position = end
        }
        return found
    }

    func hasEnd(of name: String) -> Bool { find(ByteSlice(utf8: "</\(name)>"), from: 0) != nil }

    /// Text of the first element with this name; nil if there is none, or if it has an unknown entity.
    func text(of name: String) -> String? {
        guard let content = elements(name, limit: 1).first else { return nil }
        let parts = ByteString(content.bytes).split(separator: "&", omittingEmptySubsequences: false)
        var text = parts[0].bytes
        for part in parts.dropFirst() {
            guard let end = part.firstIndex(of: UInt8(ascii: ";")), let scalar = Self.entity(part.prefix(end)) else {
                return nil
            }
            text += Array(scalar.utf8) + part.dropFirst(end + 1).bytes
        }
        return String(decoding: text, as: UTF8.self)
    }

    private static func entity(_ name: ByteString) -> Unicode.Scalar? {
        let named: [ByteString: Unicode.Scalar] = ["amp": "&", "lt": "<", "gt": ">", "quot": "\"", "apos": "'"]
        guard name.hasPrefix("#") else { return named[name] }
        let isHexadecimal = name.hasPrefix("#x")
        let number = UInt32(name.dropFirst(isHexadecimal ? 2 : 1).description, radix: isHexadecimal ? 16 : 10)
        return number.flatMap { Unicode.Scalar($0) }
    }

    private func find(_ tag: ByteSlice, from start: Int) -> Int? {
        var position = start
        while let next = bytes.firstIndex(of: UInt8(ascii: "<"), from: position), next <= bytes.count - tag.count {
            if bytes.slice(next, tag.count) == tag { return next }
            position = next + 1
        }
        return nil
    }
}

extension String {
    /// A time such as 2026-03-01T14:30:00.000Z in milliseconds since 1970; nil if it is not such a time in UTC.
    var utcMilliseconds: Int64? {
        let text = ByteString(self)
        guard text.count >= 20, text.hasSuffix("Z") || text.hasSuffix("+00:00") else { return nil }
        let numbers = [(0, 4), (5, 2), (8, 2), (11, 2), (14, 2), (17, 2)].compactMap { start, length in
            UInt16(text.dropFirst(start).prefix(length)).map { Int32($0) }
        }
        guard numbers.count == 6 else { return nil }
        var date = tm()
        date.tm_year = numbers[0] - 1900
        date.tm_mon = numbers[1] - 1
        date.tm_mday = numbers[2]
        date.tm_hour = numbers[3]
        date.tm_min = numbers[4]
        date.tm_sec = numbers[5]
        let fraction = text[19] == UInt8(ascii: ".") ? text.dropFirst(20).leadingDigits.description : ""
        return Int64(timegm(&date)).converted(from: .seconds, to: .milliseconds)
            + (Int64((fraction + "000").prefix(3)) ?? 0)
    }
}
