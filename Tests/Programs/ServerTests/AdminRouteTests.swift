import HoldfastBytes
import HoldfastMonitoring
import Testing

@testable import HoldfastAdminAPI
@testable import HoldfastAdminCore
@testable import HoldfastSystemIO

@Suite struct AdminRouteTests {
    @Test func theOpenAPIFileDescribesExactlyTheRoutes() throws {
        let request = try HTTPRequest(head: Array("GET /api/v1/openapi.json HTTP/1.1".utf8)[...])
        let file = try #require(WebUIFiles.response(to: request)?.document)
        let described = Document(file["paths"]).members.flatMap { path, operations in
            Document(operations).members.map { "\($0.0.uppercased()) \(path)" }
        }
        #expect(described.sorted() == AdminRoute.published.map { "\($0.value.method.rawValue) \($0.key)" }.sorted())
    }

    @Test func everyRouteHasAPermission() {
        let unprotected = AdminRoute.published.filter { $0.value.permissions.isEmpty }.keys.sorted()
        #expect(unprotected == [])
    }

    /// `AdminGuard` asks for the admin token only if the method is POST.
    @Test func changesAndBackupsUsePOST() {
        for (path, route) in AdminRoute.all {
            let isProtected =
                route.target == .leaderThenApply || path.hasPrefix("/restore/") || path == "/login"
                || path.hasPrefix("/backup/") || path.hasPrefix("/cluster/") || path.hasSuffix("/close")
                || path == AlarmWatch.handoverPath || path == DiagnosticsResource.copyPath
            #expect((route.method == .post) == isProtected, "\(path)")
        }
    }
}
