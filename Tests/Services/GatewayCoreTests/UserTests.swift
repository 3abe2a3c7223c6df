import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastTestGateways
import Testing

struct UserTests {
    @Test func anAcceptedPasswordNeedsNoSecondComparison() throws {
        let nodes = try NoteCluster()
        let hub = nodes.hubs[try nodes.elect()]
        func set(_ password: String) {
            hub.users.set(UserDefinition(name: "ann", password: .text(ByteSlice(utf8: password)), tags: nil)) { _ in }
            nodes.cluster.run(milliseconds: 500)
        }
        func logIn(_ password: String, from host: ByteString = "10.0.0.1") -> String {
            var (isAtOnce, outcome) = (true, "")
            hub.users.check(ByteSlice(utf8: password), of: "ann", from: host, isAbandoned: { false }) {
                outcome = if case .accepted = $0 { isAtOnce ? "remembered" : "compared" } else { "refused" }
            }
            isAtOnce = false
            nodes.cluster.run(milliseconds: 500)
            return outcome
        }
        set("old")
        #expect(
            [logIn("old"), logIn("old"), logIn("old", from: "10.0.0.2")] == ["compared", "remembered", "compared"])
        #expect([logIn("guess"), logIn("old")] == ["refused", "compared"])
        set("new")
        #expect([logIn("old"), logIn("new")] == ["refused", "compared"])
    }

    @Test func theDefaultGuestLogsInOnlyOnLoopback() throws {
        let nodes = try NoteCluster()
        let (hub, password) = (nodes.hubs[try nodes.elect()], ByteSlice(utf8: "guest"))
        hub.users.set(UserDefinition(name: "guest", password: .text(password), tags: nil)) { _ in }
        try #require(nodes.cluster.run(until: { hub.broker.users.contains("guest") }))
        for host in ["127.0.0.1", "10.0.0.1"] {
            var isAccepted: Bool?
            hub.users.check(password, of: "guest", from: ByteString(host), isAbandoned: { false }) {
                isAccepted = if case .accepted = $0 { true } else { false }
            }
            nodes.cluster.run(milliseconds: 500)
            #expect(isAccepted == (host == "127.0.0.1"))
        }
    }
}
