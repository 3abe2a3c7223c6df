/// Properties of a protocol that the server needs in order to accept, serve and close its connections.
package struct GatewayDescriptor: Sendable {
    package enum Framing: Sendable {
        /// Each request begins with its length as a 32-bit number, at most `maximum`. The server removes the length.
        case lengthPrefixed(maximum: Int)
        /// The session receives the bytes as they arrive, and splits them into frames itself.
        case stream
    }

    /// Node on which the session of a client runs.
    package enum Placement: Sendable {
        /// The node that the client has connected to.
        case local
        /// The leader. Other nodes relay the client's bytes to it.
        case leader
    }

    /// Action that a stopping node takes for its clients before it closes their connections.
    package enum Shutdown: Sendable {
        /// A former leader keeps serving for a grace period, so that its responses can name the new leader.
        case redirectClients
        /// The sessions run the protocol's closing handshake.
        case closeSessions
    }

    /// Name in logs and in the admin API, in lower case: "kafka".
    package let name: String
    /// Name in texts for people: "Kafka".
    package let displayName: String
    package let framing: Framing
    package let placement: Placement
    package let shutdown: Shutdown
    /// Maximum size of a length-prefixed frame from a client that has not logged in yet, in bytes. A protocol that
    /// signs each request needs room for a whole one.
    package let maximumLoginFrame: Int

    package init(
        name: String, displayName: String? = nil, framing: Framing = .stream, placement: Placement = .local,
        shutdown: Shutdown = .closeSessions, maximumLoginFrame: Int = 64 << 10
    ) {
        self.name = name
        self.displayName = displayName ?? name
        self.framing = framing
        self.placement = placement
        self.shutdown = shutdown
        self.maximumLoginFrame = maximumLoginFrame
    }
}
