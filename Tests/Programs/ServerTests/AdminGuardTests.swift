import HoldfastBroker
import HoldfastBytes
import Testing

@testable import HoldfastAdminAPI
@testable import HoldfastAdminCore
@testable import HoldfastConfiguration
@testable import HoldfastSystemIO

@Suite struct AdminGuardTests {
    private static let key = ClusterKey.random()

    private func bearer(_ scope: AdminToken.Scope, key: ClusterKey = Self.key) -> String {
        "Authorization: Bearer " + AdminToken(scope, key: key).text
    }

    @Test func headersAreComparedByBytes() throws {
        // The Kelvin sign is a "k" in Unicode's lower case.
        let request = try HTTPRequest(head: Array("GET /?e%CC%81=1 HTTP/1.1\r\nHost: \u{212a}.example".utf8)[...])
        let error = AdminGuard(keys: nil, names: ["k.example"], anonymousReads: .everything).check(request)
        #expect(error?.code == "foreign-host")
        #expect(request.query("\u{e9}") == nil && request.query("e\u{301}") == "1")
    }

    private func verdict(
        _ line: String, _ headers: String..., key: ClusterKey? = Self.key, reads: AnonymousReads = .everything
    ) throws -> String {
        let head = ([line + " HTTP/1.1"] + headers).joined(separator: "\r\n")
        let request = try HTTPRequest(head: Array(head.utf8)[...])
        let keys = key.map { KeyRing($0) }
        return AdminGuard(keys: keys, names: ["One.example"], anonymousReads: reads).check(request)?.code
            ?? "served"
    }

    @Test func theWebUIIsOpenAndMessagesAreNot() throws {
        #expect(try verdict("GET /", reads: .nothing) == "served")
        #expect(try verdict("GET /api/v1/openapi.json", reads: .nothing) == "served")
        #expect(try verdict("GET /api/v1/topics", reads: .nothing) == "no-token")
        #expect(try verdict("GET /api/v1/messages") == "no-token")
        #expect(try verdict("GET /api/v1/outcome?topic=t&message%2Did=m") == "no-token")
        #expect(try verdict("GET /api/v1/%6dessages") == "no-token")
        #expect(try verdict("GET /api/v1/messages", bearer(.read)) == "figures-only")
        #expect(try verdict("HEAD /api/v1/%6dessages", bearer(.read)) == "figures-only")
        #expect(try verdict("GET /api/v1/messages", bearer(.messages)) == "served")
        let renamed = "Authorization: Bearer messages-\(bearer(.read).suffix(64))"
        #expect(try verdict("GET /api/v1/messages", renamed) == "wrong-token")
    }

    @Test(arguments: ["POST /api/v1/cluster/remove", "POST /any/later/route", "POST /health/live"])
    func everyChangeNeedsTheAdminToken(_ line: String) throws {
        #expect(try verdict(line, bearer(.admin)) == "served")
        #expect(try verdict(line) == "no-token")
        #expect(try verdict(line, "Authorization: Bearer x") == "wrong-token")
        #expect(try verdict(line, bearer(.admin, key: .random())) == "wrong-token")
        #expect(try verdict(line, bearer(.read)) == "read-only")
        #expect(try verdict(line, bearer(.messages)) == "read-only")
        #expect(try verdict(line, "Authorization: Bearer admin-\(bearer(.read).suffix(64))") == "wrong-token")
        #expect(try verdict(line, bearer(.admin), key: nil) == "no-key")
    }

    @Test func aBackupTokenMakesOnlyBackups() throws {
        #expect(try verdict("POST /api/v1/backup/begin", bearer(.backup)) == "served")
        for line in ["POST /api/v1/topic/delete", "POST /api/v1/backups", "GET /api/v1/messages", "GET /metrics"] {
            #expect(try verdict(line, bearer(.backup), reads: .nothing) == "backup-only", "\(line)")
        }
    }

    @Test func aShardTokenAsksOnlyForTheShardsStatus() throws {
        #expect(try verdict("GET /shard/status?seen=1", bearer(.shard), reads: .nothing) == "served")
        #expect(try verdict("GET /shard/names?names=a,b", bearer(.shard), reads: .nothing) == "served")
        for line in ["GET /shard/status", "GET /shard/names?names=a"] {
            #expect(try verdict(line, reads: .publicNames) == "no-token")
        }
        for line in ["POST /shard/status", "POST /api/v1/topic/delete", "GET /api/v1/messages", "GET /metrics"] {
            #expect(try verdict(line, bearer(.shard), reads: .nothing) == "shard-only", "\(line)")
        }
    }

    @Test func onlyANodeWithoutAKeyTakesAnyCallerForAShard() throws {
        let request = try HTTPRequest(head: Array("GET /shard/names HTTP/1.1".utf8)[...])
        let guards = [nil, KeyRing(Self.key)].map { AdminGuard(keys: $0, names: [], anonymousReads: .everything) }
        #expect(guards.map { $0.isFromShard(request) } == [true, false])
    }

    @Test(arguments: ["GET", "HEAD"]) func readsCanBeClosed(_ method: String) throws {
        #expect(try verdict("\(method) /metrics") == "served")
        #expect(try verdict("\(method) /metrics", reads: .nothing) == "no-token")
        #expect(try verdict("\(method) /metrics", bearer(.read), reads: .nothing) == "served")
        #expect(try verdict("\(method) /health/ready", reads: .nothing) == "served")
    }

    @Test func anAnonymousCallerGetsOnlyProbesRoleAndPublicNames() throws {
        let lines =
            AdminRoute.published.map { "\($0.value.method.rawValue) \(AdminAPI.prefix)\($0.key)" }
            + ["GET /metrics", "GET /status", "GET /status?all=true", "GET /health/ready"]
        let served = { reads in try lines.filter { try verdict($0, reads: reads) == "served" }.sorted() }
        let always = ["GET /health/ready", "GET /status"]
        #expect(try served(.nothing) == always)
        let lists = ["access", "groups", "queues", "topics"].map { "GET /api/v1/" + $0 }
        #expect(try served(.publicNames) == lists + always)
        #expect(try verdict("GET /status", "Authorization: Bearer x", reads: .publicNames) == "wrong-token")
    }

    @Test func aCallerHasNoPermissionsUnlessItGetsThem() {
        let caller = AdminCaller()
        #expect(caller.isLimited && !caller.sees(.topic, "t") && !caller.sees(virtualHost: "/"))
        #expect(!caller.unlimited.isLimited && caller.unlimited.sees(.topic, "t"))
    }

    @Test func onlyAddressesAndOwnNamesAreServed() throws {
        for host in ["10.0.0.1", "10.0.0.1:8081", "[::1]", "[::1]:8081", "localhost:1", "ONE.example:8081"] {
            #expect(try verdict("GET /status", "Host: \(host)", "Origin: http://\(host)") == "served", "\(host)")
        }
        for host in ["page.example", "127.0.0.1.page.example:8081", "localhost.page.example", "a.one.example", ""] {
            #expect(try verdict("GET /status", "Host: \(host)", bearer(.admin)) == "foreign-host", "\(host)")
        }
        for origin in ["http://page.example", "http://10.0.0.2:8081", "http://10.0.0.1:80", "null"] {
            #expect(try verdict("GET /status", "Host: 10.0.0.1:8081", "Origin: \(origin)") == "foreign-origin")
        }
    }
}
