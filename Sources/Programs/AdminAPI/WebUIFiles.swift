import HoldfastBytes
import HoldfastCWebUIAccess
import HoldfastSystemIO

/// Files of the web UI. They reveal nothing about the cluster, so they need no token.
package enum WebUIFiles {
    /// Content Security Policy. The web UI may load files only from this node, and no other site may frame it.
    private static let policy =
        "default-src 'self'; object-src 'none'; base-uri 'none'; form-action 'none'; "
        + "frame-ancestors 'none'"

    private static let types: [ByteString: String] = [
        "html": "text/html; charset=utf-8", "css": "text/css; charset=utf-8", "js": "text/javascript; charset=utf-8",
        "json": "application/json", "svg": "image/svg+xml", "md": "text/markdown; charset=utf-8",
    ]

    /// The embedded files. The files in the folder `openapi` are merged into `openapi.json`.
    private static var files: [(name: ByteString, body: ByteSlice)] {
        var files = [(ByteString, ByteSlice)]()
        var description = JSONValue.object([])
        for number in 0... {
            guard let file = holdfast_web_ui_file_at(number)?.pointee else { break }
            let name = String(cString: file.name)
            let body = ByteSlice(UnsafeBufferPointer(start: file.bytes, count: file.count))
            guard name.hasPrefix("openapi") else {
                files.append((ByteString(name), body))
                continue
            }
            do {
                description = merge(description, try JSONValue(parsing: body.text))
            } catch {
                fatalError("\(name) is \(error)")
            }
        }
        return files + [("openapi.json", ByteSlice(utf8: description.encoded))]
    }

    private static func merge(_ left: JSONValue, _ right: JSONValue) -> JSONValue {
        guard case .object(let old) = left, case .object(let new) = right else {
            fatalError("two parts of the OpenAPI file have a value in the same place: \(right.encoded)")
        }
        let merged = old.map { name, value in (name, right.member(named: name).map { merge(value, $0) } ?? value) }
        return .object(merged + new.filter { left.member(named: $0.0) == nil })
    }

    private static let responses: [ByteString: HTTPResponse] = {
        var responses: [ByteString: HTTPResponse] = [:]
        for (name, body) in files {
            guard let type = name.split(separator: ".").last.flatMap({ types[$0] }) else {
                fatalError("the web UI's file \(name) has no known content type")
            }
            var response = HTTPResponse(contentType: type, body: body)
            // With "no-cache" the browser revalidates each file, so it never mixes the files of two builds.
            response.headers = [
                ("ETag", "\"\(body.count)-\(CRC32C.checksum(body))\""), ("Cache-Control", "no-cache"),
                ("Content-Security-Policy", policy), ("X-Content-Type-Options", "nosniff"),
                ("Referrer-Policy", "no-referrer"),
            ]
            let moved: [ByteString: ByteString] = ["index.html": "/", "openapi.json": "/api/v1/openapi.json"]
            let path = moved[name] ?? "/\(name)"
            guard responses.updateValue(response, forKey: path) == nil else { fatalError("\(name) is listed twice") }
        }
        return responses
    }()

    package static func has(_ path: ByteString) -> Bool { responses[path] != nil }

    /// Response with the requested file; nil if `request` does not ask for a file of the web UI.
    package static func response(to request: HTTPRequest) -> HTTPResponse? {
        guard var response = responses[request.path] else { return nil }
        if request.header("if-none-match") == ByteString(response.headers[0].value) { response.status = 304 }
        return response
    }
}
