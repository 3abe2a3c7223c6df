import HoldfastBytes

/// Parsed HTTP/1.x request (RFC 9112). `HTTPServerSettings.isExtended` tells which requests may have a body.
package struct HTTPRequest: Sendable {
    package let method: String
    /// Percent-decoded path; starts with "/".
    package let path: ByteString
    /// Parts of the path between its slashes, each percent-decoded. So a part may contain "/".
    package let segments: [ByteString]
    /// Query parameters, percent-decoded, in order of appearance; a name without "=" has an empty value.
    package let query: [(name: ByteString, value: ByteString)]
    /// Headers, with names in lower case.
    package let headers: [(name: ByteString, value: ByteString)]
    package internal(set) var body: ByteSlice
    /// Value of Content-Length, in bytes; 0 if there is none.
    package let bodyLength: Int
    /// Whether the body comes in chunks, so that its length is unknown.
    package let isChunked: Bool
    let isVersion11: Bool
    /// Whether the client wants to send further requests on the same connection.
    let keepsAlive: Bool

    package func query(_ name: ByteString) -> ByteString? { query.first { $0.name == name }?.value }
    /// First value of a header; `name` in lower case.
    package func header(_ name: ByteString) -> ByteString? { headers.first { $0.name == name }?.value }
}

/// A request that must be refused with an HTTP error status. The connection is closed after the response.
struct HTTPRequestError: Error, Equatable {
    let status: Int
    let reason: String
}

extension HTTPRequest {
    /// Parses a request head, without the empty line at its end.
    init(head: ArraySlice<UInt8>, isExtended: Bool = false) throws(HTTPRequestError) {
        let lines = Self.lines(head)
        guard let first = lines.first else { throw HTTPRequestError(status: 400, reason: "empty request") }
        let parts = first.split(separator: UInt8(ascii: " "), omittingEmptySubsequences: false)
        guard parts.count == 3, !parts[0].isEmpty, parts[0].allSatisfy(Self.isToken) else {
            throw HTTPRequestError(status: 400, reason: "malformed request line")
        }
        isVersion11 = parts[2].elementsEqual("HTTP/1.1".utf8)
        guard isVersion11 || parts[2].elementsEqual("HTTP/1.0".utf8) else {
            throw HTTPRequestError(status: 505, reason: "HTTP version not supported")
        }
        method = String(decoding: parts[0], as: UTF8.self)
        let target = parts[1].split(
            separator: UInt8(ascii: "?"), maxSplits: 1, omittingEmptySubsequences: false)
        guard target[0].first == UInt8(ascii: "/") else {
            throw HTTPRequestError(status: 400, reason: "malformed target")
        }
        path = try Self.decode(target[0], isQuery: false)
        segments = try target[0].dropFirst().split(separator: UInt8(ascii: "/"), omittingEmptySubsequences: false)
            .map { part throws(HTTPRequestError) in try Self.decode(part, isQuery: false) }
        query = target.count == 2 ? try Self.parameters(target[1]) : []
        headers = try Self.headers(lines.dropFirst())
        body = .empty
        let connection = headers.first { $0.name == "connection" }?.value.lowercased()
        keepsAlive = isVersion11 ? connection != "close" : connection == "keep-alive"
        let mayHaveBody = (isExtended ? ["POST", "PUT", "DELETE"] : ["POST"]).contains(method)
        guard mayHaveBody || ["GET", "HEAD"].contains(method) else {
            let served = isExtended ? "GET, PUT, DELETE" : "GET"
            throw HTTPRequestError(status: 405, reason: "only \(served) and POST are supported")
        }
        let framing = headers.filter { $0.name == "transfer-encoding" || $0.name == "content-length" }
        isChunked =
            isExtended && mayHaveBody
            && framing.map { [$0.name, $0.value.lowercased()] } == [["transfer-encoding", "chunked"]]
        bodyLength = isChunked ? 0 : try Self.bodyLength(headers)
        if bodyLength > 0, !mayHaveBody { throw HTTPRequestError(status: 413, reason: "\(method) with a body") }
    }

    private static func bodyLength(_ headers: [(name: ByteString, value: ByteString)]) throws(HTTPRequestError) -> Int {
        if headers.contains(where: { $0.name == "transfer-encoding" }) {
            throw HTTPRequestError(status: 413, reason: "a body of unknown length is not supported")
        }
        let lengths = headers.filter { $0.name == "content-length" }
        guard let first = lengths.first else { return 0 }
        let isNumber = !first.value.isEmpty && first.value.allSatisfy { (0x30...0x39).contains($0) }
        guard lengths.count == 1, isNumber else {
            throw HTTPRequestError(status: 400, reason: "malformed Content-Length")
        }
        guard let length = Int(first.value) else { throw HTTPRequestError(status: 413, reason: "body too long") }
        return length
    }

    private static func lines(_ head: ArraySlice<UInt8>) -> [ArraySlice<UInt8>] {
        var lines: [ArraySlice<UInt8>] = []
        for var line in head.split(separator: UInt8(ascii: "\n"), omittingEmptySubsequences: false) {
            if line.last == UInt8(ascii: "\r") { line.removeLast() }
            lines.append(line)
        }
        return lines
    }

    private static func headers(
        _ lines: ArraySlice<ArraySlice<UInt8>>
    ) throws(HTTPRequestError) -> [(name: ByteString, value: ByteString)] {
        var result: [(name: ByteString, value: ByteString)] = []
        for line in lines {
            guard let colon = line.firstIndex(of: UInt8(ascii: ":")) else {
                throw HTTPRequestError(status: 400, reason: "header without a colon")
            }
            let name = line[..<colon]
            // Also rejects continuation lines and a space before the colon: a proxy may understand them differently.
            guard !name.isEmpty, name.allSatisfy(isToken) else {
                throw HTTPRequestError(status: 400, reason: "malformed header name")
            }
            var value = line[(colon + 1)...]
            while let byte = value.first, byte == 0x20 || byte == 0x09 { value.removeFirst() }
            while let byte = value.last, byte == 0x20 || byte == 0x09 { value.removeLast() }
            guard value.allSatisfy({ $0 >= 0x20 && $0 != 0x7f || $0 == 0x09 }) else {
                throw HTTPRequestError(status: 400, reason: "control character in a header")
            }
            result.append((ByteString(name).lowercased(), ByteString(value)))
        }
        return result
    }

    private static func parameters(
        _ text: ArraySlice<UInt8>
    ) throws(HTTPRequestError) -> [(name: ByteString, value: ByteString)] {
        var result: [(name: ByteString, value: ByteString)] = []
        for pair in text.split(separator: UInt8(ascii: "&")) {
            let sides = pair.split(separator: UInt8(ascii: "="), maxSplits: 1, omittingEmptySubsequences: false)
            let value = sides.count == 2 ? try decode(sides[1], isQuery: true) : ""
            result.append((try decode(sides[0], isQuery: true), value))
        }
        return result
    }

    /// Decodes the percent escapes in a segment of a path; nil if they are malformed.
    package static func decode(segment: ByteString) -> ByteString? {
        do { return try decode(segment.bytes[...], isQuery: false) } catch { return nil }
    }

    private static func decode(_ text: ArraySlice<UInt8>, isQuery: Bool) throws(HTTPRequestError) -> ByteString {
        var bytes: [UInt8] = []
        bytes.reserveCapacity(text.count)
        var position = text.startIndex
        while position < text.endIndex {
            var byte = text[position]
            let isEncoded = byte == UInt8(ascii: "%")
            if isEncoded {
                guard text.endIndex - position > 2, let high = hexDigit(text[position + 1]),
                    let low = hexDigit(text[position + 2])
                else { throw HTTPRequestError(status: 400, reason: "malformed percent-encoding") }
                byte = high << 4 | low
                position += 2
            } else if isQuery && byte == UInt8(ascii: "+") {
                byte = 0x20
            }
            guard isEncoded && isQuery || byte >= 0x20 && byte != 0x7f else {
                throw HTTPRequestError(status: 400, reason: "control character")
            }
            bytes.append(byte)
            position += 1
        }
        let decoded = ByteString(bytes)
        guard isQuery || decoded.validText != nil else {
            throw HTTPRequestError(status: 400, reason: "target is not UTF-8")
        }
        return decoded
    }

    private static func hexDigit(_ byte: UInt8) -> UInt8? {
        switch byte {
        case UInt8(ascii: "0")...UInt8(ascii: "9"): byte - UInt8(ascii: "0")
        case UInt8(ascii: "a")...UInt8(ascii: "f"): byte - UInt8(ascii: "a") + 10
        case UInt8(ascii: "A")...UInt8(ascii: "F"): byte - UInt8(ascii: "A") + 10
        default: nil
        }
    }

    /// Whether the byte may appear in an HTTP token (`tchar` in RFC 9110, section 5.6.2).
    private static func isToken(_ byte: UInt8) -> Bool {
        switch byte {
        case UInt8(ascii: "a")...UInt8(ascii: "z"), UInt8(ascii: "A")...UInt8(ascii: "Z"),
            UInt8(ascii: "0")...UInt8(ascii: "9"):
            true
        default: "!#$%&'*+-.^_`|~".utf8.contains(byte)
        }
    }
}
