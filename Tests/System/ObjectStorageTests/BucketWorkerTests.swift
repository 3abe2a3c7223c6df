import HoldfastBytes
import HoldfastPorts
import HoldfastSystemIO
import HoldfastTestTiers
import Testing

@testable import HoldfastObjectStorage

/// Runs libcurl against a server on the store's own event loop.
@Suite struct BucketWorkerTests {
    /// Listens, and answers only while `loop` runs.
    private func server(_ loop: EventLoop, _ respond: @escaping (HTTPRequest) -> HTTPResponse) throws -> HTTPServer {
        var settings = HTTPServerSettings(host: "127.0.0.1", port: 0)
        settings.requestTimeout = .seconds(60)
        return try HTTPServer(loop: loop, settings: settings, respond: respond)
    }

    private func worker(for server: HTTPServer, stallTime: Duration = .seconds(60)) throws -> BucketWorker {
        let values = ["object-store-endpoint": "http://127.0.0.1:\(server.port)"]
        let key = ["AWS_ACCESS_KEY_ID": "id", "AWS_SECRET_ACCESS_KEY": "secret"]
        return BucketWorker(try BucketSettings(url: "s3://b/p", values: values) { key[$0] }, stallTime: stallTime)
    }

    @Test func getsRunTogetherAndTakeNoMoreThanTheyAskedFor() throws {
        let loop = try EventLoop()
        let server = try server(loop) { request in
            let isSigned = request.header("authorization")?.hasPrefix("AWS4-HMAC-SHA256 Credential=id/") == true
            return HTTPResponse(status: isSigned ? 200 : 403, body: ByteSlice(request.path))
        }
        defer { server.close() }
        let store = try SystemObjectStore(try worker(for: server), location: "s3://b/p", loop: loop)
        var results: [Int: Result<String, ObjectStoreError>] = [:]
        for count in 5...7 {
            store.get("\(count)", offset: 0, count: count) { results[count] = $0.map(\.text) }
        }
        while results.count < 3 { loop.turn() }
        withExtendedLifetime(store) {}
        #expect(results[6] == .success("/b/p/6") && results[7] == .success("/b/p/7"))
        let text =
            "reading s3://b/p/5 failed: the response from http://127.0.0.1:\(server.port) is larger than requested"
        #expect(results[5] == .failure(ObjectStoreError(.unreachable, text)))
    }

    @Test(.slow) func aRequestToASilentServerEnds() throws {
        let idle = try EventLoop()
        let server = try server(idle) { _ in .notFound }
        defer { server.close() }
        let store = try BlockingObjectStore(try worker(for: server, stallTime: .seconds(1)), location: "s3://b/p")
        store.retryTime = .zero
        let error = #expect(throws: ObjectStoreError.self) { try store.put("a", [ByteSlice(utf8: "a")]) }
        #expect(error?.kind == .unreachable && error?.description.contains("Timeout") == true)
    }

    @Test func aBusyStoreGetsMinutesAndAWrongAddressSeconds() throws {
        let store = try BlockingObjectStore(bucket: try BucketSettings(url: "s3://b/p", values: [:]) { _ in nil })
        let silence = ObjectStoreError(.unreachable, "no answer")
        #expect(store.retries(silence, after: .seconds(1)) && !store.retries(silence, after: .seconds(5)))
        #expect(store.retries(ObjectStoreError(.unreachable, "SlowDown", isBusy: true), after: .minutes(10)))
        #expect(store.retries(silence, after: .minutes(10)) && !store.retries(silence, after: .minutes(20)))
        #expect(!store.retries(ObjectStoreError(.refused, "AccessDenied"), after: .zero))
    }
}
