import HoldfastBytes
import HoldfastReports

extension AdminNodes {
    /// Encodes text for the query of a URL. Every byte except letters and digits becomes %XX.
    static func percentEncoded(_ text: String) -> String {
        let digits = Array("0123456789ABCDEF")
        return text.utf8.reduce(into: "") { encoded, byte in
            let scalar = Unicode.Scalar(byte)
            if scalar.isASCII, scalar.properties.isAlphabetic || (0x30...0x39).contains(byte) {
                encoded.unicodeScalars.append(scalar)
            } else {
                encoded += "%\(digits[Int(byte >> 4)])\(digits[Int(byte & 15)])"
            }
        }
    }

    /// Sends a request to one node after another, until a node responds or the time limit is reached. With a `body`,
    /// the request is a POST that changes state, and is never retried if it may have taken effect. A node that has
    /// lost its leader answers reads from its own state. That answer counts only if no other node has a better one.
    /// The same holds for a refusal with the error code `skippedCode`.
    mutating func request<Fields>(
        _ path: String, posting body: JSONValue? = nil, skipping skippedCode: String? = nil,
        as: Fields.Type = ChangeFields.self
    ) throws(CommandError) -> Report<Fields> {
        restart()
        var last = "no node is responding"
        Progress.show("waiting for the cluster")
        defer { Progress.show(nil) }
        while true {
            var isReached = false
            var outdated: JSONValue?
            var skipped: AdminErrorResponse?
            for admin in addresses {
                var refused: AdminErrorResponse?
                do throws(BlockingError) {
                    let response = try send(Self.apiPrefix + path, body, to: admin)
                    isReached = true
                    if response.status == 200 {
                        let document = try Self.document(response)
                        guard body == nil, mayBeOutdated(document, from: admin) else { return Report(json: document) }
                        outdated = outdated ?? document
                        continue
                    }
                    let failure = AdminErrorResponse(response)
                    if failure.code == skippedCode {
                        skipped = failure
                        continue
                    }
                    last = failure.message
                    let mayBeDone = body != nil && failure.isOutcomeUnknown
                    if response.status < 500 || mayBeDone { refused = failure }
                } catch {
                    if case .badResponse(let message) = error { throw .failed(message) }
                    if body != nil, error.wasConnected { throw .failed("\(error); the change may have been made") }
                    // The response of a running node says more than the failure to reach another one.
                    if !isReached { last = error.description }
                    isReached = isReached || error.wasConnected
                }
                if let refused, outdated == nil { throw refusal(refused) }
            }
            if let outdated { return Report(json: outdated) }
            if let skipped { throw refusal(skipped) }
            try pause(last, isReached: isReached)
        }
    }

    /// Whether another node may know better, because neither the leader nor a ready node has made the document.
    private func mayBeOutdated(_ document: JSONValue, from admin: AdminAddress) -> Bool {
        guard addresses.count > 1, Report<SourceFields>(json: document).fromLeader == false else { return false }
        do {
            return try BlockingHTTP.get(admin, path: "/health/ready", timeoutMilliseconds: 2_000).status != 200
        } catch {
            return true
        }
    }

    private func send(
        _ path: String, _ body: JSONValue?, to admin: AdminAddress
    ) throws(BlockingError) -> BlockingHTTP.Response {
        guard let body else {
            return try BlockingHTTP.get(
                admin, path: path, token: token, connectMilliseconds: connectMilliseconds)
        }
        return try BlockingHTTP.post(
            admin, path: path, json: body.encoded, token: token,
            connectMilliseconds: connectMilliseconds, timeoutMilliseconds: 15_000, maximum: 64 << 20)
    }

    private static func document(_ response: BlockingHTTP.Response) throws(BlockingError) -> JSONValue {
        do throws(JSONError) {
            return try JSONValue(parsing: response.body.text)
        } catch {
            throw .badResponse("HTTP status \(response.status): \(response.body.text.prefix(200))")
        }
    }
}
