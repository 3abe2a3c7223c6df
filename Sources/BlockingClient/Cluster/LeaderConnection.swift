import HoldfastKafkaWire

/// One connection to the leader of a Holdfast cluster. It never retries or reconnects by itself, so all responses come
/// from the same node until the next `open`. Every call blocks. After an error, call `open` again.
package final class LeaderConnection {
    /// Reason why a request got no response. The request may still have been executed.
    package struct LeaderConnectionError: Error, CustomStringConvertible {
        package let description: String
    }

    private let cluster: ClusterClient
    private var connection: BrokerConnection?
    /// Throttle time that the cluster has announced because of a quota. Responses may take that much longer.
    package var throttleMilliseconds = 0

    /// Creates the client without connecting. Reads the files named in `settings.tls`. A nil `network` uses sockets.
    package init(
        bootstrap: [BrokerAddress], settings: ClientSettings, network: (any ClientNetwork)? = nil
    ) throws(HoldfastError) {
        let used: any ClientNetwork = if let network { network } else { try SystemNetwork(settings) }
        cluster = try ClusterClient(bootstrap: bootstrap, settings: settings, network: used)
    }

    /// Closes the connection, looks up the leader, and connects to the leader.
    package func open() throws(LeaderConnectionError) {
        connection = nil
        do throws(RequestError) {
            try cluster.refresh(topics: [], rotating: true)
            connection = try cluster.connect(to: cluster.controller())
        } catch {
            throw LeaderConnectionError(description: error.reason)
        }
    }

    /// Sends a request and waits for its response. No other request may be waiting for a response.
    package func exchange<Response: KafkaResponseBody>(
        _ request: some KafkaRequestBody, _ type: Response.Type
    ) throws(LeaderConnectionError) -> Response {
        try send(request)
        return try receive(type)
    }

    /// Sends a request without waiting for its response. Small requests are collected until the next `receive`.
    package func send(_ request: some KafkaRequestBody) throws(LeaderConnectionError) {
        try using { connection throws(RequestError) in
            try connection.enqueue(request)
            if connection.outputBytes >= 256 << 10 { try connection.flush() }
        }
    }

    /// Waits for the response to the oldest unanswered request.
    package func receive<Response: KafkaResponseBody>(_ type: Response.Type) throws(LeaderConnectionError) -> Response {
        try using { connection throws(RequestError) in
            let limit = cluster.settings.requestTimeoutMilliseconds + throttleMilliseconds
            return try connection.awaitResponse(type, timeoutMilliseconds: limit)
        }
    }

    private func using<Result>(
        _ body: (BrokerConnection) throws(RequestError) -> Result
    ) throws(LeaderConnectionError) -> Result {
        guard let connection else { throw LeaderConnectionError(description: "the connection is not open") }
        do {
            return try body(connection)
        } catch {
            self.connection = nil
            throw LeaderConnectionError(description: error.reason)
        }
    }
}
