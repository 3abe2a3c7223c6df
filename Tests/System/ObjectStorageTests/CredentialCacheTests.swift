import HoldfastBytes
import HoldfastPorts
import Testing

@testable import HoldfastObjectStorage

@Suite final class CredentialCacheTests {
    private var nowMs: Int64 = 0
    private var fetches: [(call: HTTPCall, done: HTTPClient.Completion)] = []
    /// The key id or the error that each request has got.
    private var served: [String] = []

    private func cache(_ variables: [String: String]) throws -> CredentialCache {
        let settings = try BucketSettings(url: "s3://b", values: [:]) { variables[$0] }
        return CredentialCache(settings, now: { self.nowMs }, send: { self.fetches.append(($0, $1)) })
    }

    private func containerCache() throws -> CredentialCache {
        try cache(["AWS_CONTAINER_CREDENTIALS_FULL_URI": "http://h/v1/key", "AWS_CONTAINER_AUTHORIZATION_TOKEN": "t"])
    }

    private func request(_ cache: CredentialCache, atMinute minute: Int) {
        nowMs = Duration.minutes(minute).wholeMilliseconds
        cache.withCredentials { result in
            switch result {
            case .success(let key): self.served.append(key.keyID)
            case .failure(let error): self.served.append(error.description)
            }
        }
    }

    private func answer(_ keyID: String, until time: String, status: Int = 200) throws {
        let body = """
            {"AccessKeyId": "\(keyID)", "SecretAccessKey": "s", "Token": "t", "Expiration": "1970-01-01T\(time):00Z"}
            """
        try #require(fetches.count == 1)
        fetches.removeFirst().done(.success(HTTPAnswer(status: status, body: ByteSlice(utf8: body))))
    }

    @Test func aKeyIsRenewedAtHalfItsLifeAndNoRequestWaitsForThat() throws {
        let cache = try containerCache()
        request(cache, atMinute: 0)
        request(cache, atMinute: 0)
        let call = try #require(fetches.first).call
        #expect(call.origin + call.target == "http://h/v1/key" && call.headers == ["Authorization: t"])
        try answer("old", until: "01:00")
        request(cache, atMinute: 29)
        #expect(fetches.isEmpty)
        request(cache, atMinute: 30)
        request(cache, atMinute: 31)
        #expect(served == Array(repeating: "old", count: 5))
        try answer("new", until: "01:31")
        request(cache, atMinute: 32)
        #expect(served.last == "new" && fetches.isEmpty)
    }

    @Test func aKeyServesWhileItsRenewalFailsButNotAfterItsEnd() throws {
        let cache = try containerCache()
        request(cache, atMinute: 0)
        try answer("old", until: "01:00")
        request(cache, atMinute: 40)
        try answer("", until: "", status: 500)
        request(cache, atMinute: 40)
        #expect(fetches.isEmpty)
        request(cache, atMinute: 60)
        #expect(served == ["old", "old", "old"])
        try answer("", until: "", status: 500)
        #expect(served.last?.hasSuffix("(HTTP 500)") == true)
        request(cache, atMinute: 61)
        try answer("late", until: "01:00")
        #expect(served.last?.contains("correct the clock") == true)
    }

    @Test func aRefusedKeyIsRenewedEarly() throws {
        let cache = try containerCache()
        request(cache, atMinute: 0)
        try answer("revoked", until: "01:00")
        cache.onRefused()
        request(cache, atMinute: 1)
        #expect(fetches.count == 1)
    }

    @Test func variablesComeFirstAndCannotAddAHeader() throws {
        var variables = ["AWS_ACCESS_KEY_ID": "id", "AWS_SECRET_ACCESS_KEY": "s", "AWS_WEB_IDENTITY_TOKEN_FILE": "f"]
        request(try cache(variables), atMinute: 0)
        variables["AWS_SESSION_TOKEN"] = "a\r\nb: c"
        request(try cache(variables), atMinute: 0)
        request(try cache([:]), atMinute: 0)
        try #require(served.count == 3)
        #expect(served[0] == "id" && served[1].contains("one line") && served[2].contains("object-store-key-file"))
    }
}
