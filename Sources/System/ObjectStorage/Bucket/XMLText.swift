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
