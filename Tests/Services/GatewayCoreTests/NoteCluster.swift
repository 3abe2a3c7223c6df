import HoldfastBytes
import HoldfastGatewayCore
import HoldfastKafkaGateway
import HoldfastLogStore
import HoldfastNode
import HoldfastTestGateways
import Testing

/// Client connection that keeps the text that the node sends.
final class NoteConnection: ClientConnection {
    private(set) var received = ""
    private(set) var closeReason: String?

    func send(_ pieces: [StoredBytes]) {
        for case .memory(let slice) in pieces { received += slice.text }
    }

    func setReading(_ enabled: Bool) {}
    func close(reason: String) { closeReason = reason }
    var queuedBytes: Int { 0 }
    var clientHost: ByteString { "10.0.0.1" }
}

/// Three simulated nodes that serve Kafka's protocol and that of `NoteGateway`.
final class NoteCluster {
    let cluster: SimulatedCluster
    var hubs: [GatewayHub] = []
    var notes: [NoteGateway] = []
    var kafka: [KafkaGateway] = []

    init(_ gatewaySettings: GatewaySettings = GatewaySettings()) throws {
        var settings = NodeSettings()
        settings.log.segmentBytes = 16 << 10
        cluster = try SimulatedCluster(count: 3, seed: 5, settings: settings)
        for member in cluster.members {
            member.serve(gatewaySettings) { hub in
                hubs.append(hub)
                kafka.append(KafkaGateway(hub, settings: KafkaSettings()))
                notes.append(NoteGateway(hub))
            }
        }
    }

    func open(_ position: Int) -> (connection: NoteConnection, link: ClientLink) {
        let connection = NoteConnection()
        let listener = notes[position].listeners[0]
        return (connection, hubs[position].open(connection, by: listener, of: notes[position]))
    }

    /// Waits for an election, and returns the position of the leader.
    func elect() throws -> Int {
        let isElected = cluster.run(until: { cluster.leader != nil })
        #expect(isElected)
        return try #require(hubs.firstIndex { $0.replica.leader != nil })
    }

    /// Sends a request on a new connection, and lets no time pass.
    func send(_ request: String, to position: Int) -> NoteConnection {
        let client = open(position)
        client.link.receive(ByteSlice(utf8: request))
        return client.connection
    }

    /// Sends a request, and waits for its response.
    func ask(_ request: String, _ position: Int) -> String {
        let connection = send(request, to: position)
        #expect(cluster.run(until: { !connection.received.isEmpty }))
        return String(connection.received.dropLast())
    }
}
