import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastTestGateways
import Testing

struct UserTests {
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
