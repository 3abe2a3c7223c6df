import HoldfastBytes

extension HTTPRequest {
    /// Whether the body is a form with files, as `curl -F` sends it (RFC 7578).
    package var isForm: Bool { header("content-type")?.lowercased().hasPrefix("multipart/form-data") == true }

    /// Content of the field `name` of such a form; nil if `body` has no complete field of that name.
    package func formField(_ name: ByteString, in body: ByteSlice) -> ByteSlice? {
        guard let boundary = header("content-type").flatMap({ Self.parameter("boundary", of: $0) }) else { return nil }
        let delimiter = Array("--".utf8) + boundary.bytes
        var isInHead = false
        var isWanted = false
        var contentStart = 0
        var next = 0
        while next < body.count {
            let start = next
            let end = body.firstIndex(of: UInt8(ascii: "\n"), from: start) ?? body.count
            let line = UserText.withoutReturn(body.slice(start, end - start))
            next = end + 1
            if line.withUnsafeBytes({ $0.starts(with: delimiter) }) {
                // The line end before a delimiter belongs to it.
                if isWanted, !isInHead {
                    return UserText.withoutReturn(body.slice(contentStart, max(start - 1 - contentStart, 0)))
                }
                isInHead = true
            } else if isInHead, line.isEmpty {
                isInHead = false
                contentStart = next
            } else if isInHead, ByteString(line).lowercased().hasPrefix("content-disposition:") {
                isWanted = Self.parameter("name", of: ByteString(line)) == name
            }
        }
        return nil
    }

    private static func parameter(_ name: ByteString, of header: ByteString) -> ByteString? {
        let pairs = header.split(separator: ";").map { $0.trimmed.split(separator: "=", maxSplits: 1) }
        let value = pairs.first { $0.count == 2 && $0[0].lowercased() == name }?[1]
        return value.map { ByteString(SettingText.unquoted($0.description)) }
    }
}
