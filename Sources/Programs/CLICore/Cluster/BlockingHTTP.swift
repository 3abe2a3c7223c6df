import HoldfastBytes
import HoldfastClient
import HoldfastSystemIO

/// Blocking HTTP client for command-line tools that use a node's admin port.
package enum BlockingHTTP {
    package struct Response: Equatable, Sendable {
        package let status: Int
        package let body: ByteSlice
    }

    /// Sends a GET request. `path` is percent-encoded and may have a query. `maximum` limits the response, in bytes.
    package static func get(
        _ address: AdminAddress, path: String, token: AdminToken? = nil, connectMilliseconds: Int = 5_000,
        timeoutMilliseconds: Int = 10_000, maximum: Int = 64 << 20
    ) throws(BlockingError) -> Response {
        try send(
            [head("GET", address, path: path, token: token)], to: address, connectMilliseconds: connectMilliseconds,
            timeoutMilliseconds: timeoutMilliseconds, maximum: maximum)
    }

    package static func post(
        _ address: AdminAddress, path: String, json: String, token: AdminToken?,
        connectMilliseconds: Int = 5_000, timeoutMilliseconds: Int = 10_000, maximum: Int = 1 << 20
    ) throws(BlockingError) -> Response {
        try post(
            address, path: path, body: ByteSlice(utf8: json), type: "application/json", token: token,
            connectMilliseconds: connectMilliseconds, timeoutMilliseconds: timeoutMilliseconds, maximum: maximum)
    }

    /// Sends a POST request whose body has the content type `type`.
    package static func post(
        _ address: AdminAddress, path: String, body: ByteSlice, type: String, token: AdminToken?,
        connectMilliseconds: Int, timeoutMilliseconds: Int, maximum: Int = 1 << 20
    ) throws(BlockingError) -> Response {
        let fields = "Content-Type: \(type)\r\nContent-Length: \(body.count)\r\n"
        return try send(
            [head("POST", address, path: path, token: token, fields: fields), body], to: address,
            connectMilliseconds: connectMilliseconds, timeoutMilliseconds: timeoutMilliseconds, maximum: maximum)
    }

    private static func head(
        _ method: String, _ address: AdminAddress, path: String, token: AdminToken?, fields: String = ""
    ) -> ByteSlice {
        guard path.hasPrefix("/") && !path.contains(where: \.isWhitespace) else { fatalError("path \(path)") }
        var head = "\(method) \(path) HTTP/1.1\r\nHost: \(address.endpoint)\r\nConnection: close\r\n"
        if let token { head += "Authorization: \(token.scheme) \(token.text)\r\n" }
        return ByteSlice(utf8: head + fields + "\r\n")
    }

    private static func send(
        _ request: [ByteSlice], to address: AdminAddress, connectMilliseconds: Int, timeoutMilliseconds: Int,
        maximum: Int
    ) throws(BlockingError) -> Response {
        let exchange = BlockingExchange(
            with: address.endpoint, connectMilliseconds: min(connectMilliseconds, timeoutMilliseconds),
            timeoutMilliseconds: timeoutMilliseconds, maximum: maximum)
        return try parse(try exchange.run(request, tls: address.tls), address.endpoint.description)
    }

    static func parse(_ bytes: ByteSlice, _ target: String) throws(BlockingError) -> Response {
        guard let bodyStart = bytes.withUnsafeBytes(headLength) else {
            throw .badResponse("\(target) sent an incomplete HTTP response")
        }
        // Only ASCII counts here. `String` would take seconds to compare a long run of accents.
        let ascii = bytes.slice(0, bodyStart).array.map { $0 < 0x80 ? $0 : UInt8(ascii: "?") }
        let head = String(decoding: ascii, as: UTF8.self)
        let lines = head.split(whereSeparator: \.isNewline)
        let words = lines.first?.split(separator: " ", maxSplits: 2) ?? []
        guard words.count >= 2, words[0].hasPrefix("HTTP/1."), let status = Int(words[1]) else {
            throw .badResponse("\(target) does not speak HTTP")
        }
        for line in lines.dropFirst() {
            let sides = line.split(separator: ":", maxSplits: 1)
            guard sides.count == 2, sides[0].lowercased() == "content-length" else { continue }
            guard Int(sides[1].filter { $0 != " " }) == bytes.count - bodyStart else {
                throw .badResponse("\(target) sent a different number of bytes than it announced")
            }
        }
        return Response(status: status, body: bytes.dropFirst(bodyStart))
    }

    private static func headLength(_ bytes: UnsafeRawBufferPointer) -> Int? {
        guard bytes.count >= 4 else { return nil }
        for start in 0...(bytes.count - 4) where bytes[start] == 0x0d {
            if bytes[start + 1] == 0x0a && bytes[start + 2] == 0x0d && bytes[start + 3] == 0x0a { return start + 4 }
        }
        return nil
    }
}
