import HoldfastBytes
import HoldfastCPageAccess
import HoldfastSystemIO

/// Files of the browser page. They reveal nothing about the cluster, so they need no token.
enum PageFiles {
    /// Content Security Policy. The page may load files only from this node, and no other site may show it in a frame.
    private static let policy = "default-src 'self'; object-src 'none'; base-uri 'none'; form-action 'none'; "
        + "frame-ancestors 'none'"

    private static let types = [
        "html": "text/html; charset=utf-8", "css": "text/css; charset=utf-8", "js": "text/javascript; charset=utf-8",
        "json": "application/json", "svg": "image/svg+xml",
    ]

    private static let responses: [String: HTTPResponse] = {
        var responses: [String: HTTPResponse] = [:]
        while let file = holdfast_page_file_at(responses.count)?.pointee {
            let name = String(cString: file.name)
            guard let type = name.split(separator: ".").last.flatMap({ types[String($0)] }) else {
                fatalError("the page's file \(name) has no known content type")
            }
            let body = ByteSlice(UnsafeBufferPointer(start: file.bytes, count: file.count))
            var response = HTTPResponse(contentType: type, body: body)
            // With "no-cache" the browser revalidates each file, so it never mixes the files of two builds.
            response.headers = [
                ("ETag", "\"\(body.count)-\(CRC32C.checksum(body))\""), ("Cache-Control", "no-cache"),
                ("Content-Security-Policy", policy), ("X-Content-Type-Options", "nosniff"),
                ("Referrer-Policy", "no-referrer"),
            ]
            let path = ["index.html": "/", "openapi.json": "/api/v1/openapi.json"][name] ?? "/" + name
            guard responses.updateValue(response, forKey: path) == nil else { fatalError("\(name) is listed twice") }
        }
        return responses
    }()

    static func has(_ path: String) -> Bool { responses[path] != nil }

    /// Response with the requested file; nil if `request` does not ask for a file of the page.
    static func response(to request: HTTPRequest) -> HTTPResponse? {
        guard var response = responses[request.path] else { return nil }
        if request.header("if-none-match") == response.headers[0].value { response.status = 304 }
        return response
    }
}
