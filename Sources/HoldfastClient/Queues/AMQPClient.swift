import HoldfastAMQPWire

/// Keeps one AMQP connection. After a failure, it connects to the next address.
package final class AMQPClient: @unchecked Sendable {
    let engine: ClientEngine
    private var connection: AMQPConnection?
    /// Position of the last address; nil before the first connection.
    private var position: Int?

    package init(_ engine: ClientEngine) { self.engine = engine }

    /// Closes the connection. A later call opens a new one.
    package func disconnect() { connection.take()?.onFailure(.lost("the client closed the connection")) }

    /// Makes one attempt to get a ready connection. `done` may run before this call returns.
    package func connect(_ done: @escaping Completion<AMQPConnection>) {
        if let connection, connection.failure == nil { return connection.whenReady(done) }
        guard !engine.amqp.isEmpty else {
            return done(.failure(HoldfastError(.invalidArgument, "no AMQP address was given; set ClientSettings.amqp")))
        }
        let next = ((position ?? Int(engine.network.random() >> 33)) + 1) % engine.amqp.count
        position = next
        connection = AMQPConnection(engine, engine.amqp[next])
        connection?.whenReady(done)
    }

    /// Sends a method, and retries it after temporary errors. It has its own channel, so a refusal fails no other call.
    @discardableResult
    package func call(
        _ operation: String, _ method: AMQPMethod, _ completion: @escaping Completion<AMQPReply>
    ) -> RetryLoop {
        RetryLoop(
            engine, operation, port: .amqp,
            attempt: { loop, done in
                self.connect { result in
                    guard loop.isActive else { return }
                    result.then(done) { connection in
                        let channel = try connection.openChannel()
                        channel.call(method) { result in
                            channel.close()
                            // Each retry would close the connection again, and its consumers would lose deliveries.
                            let isCause = connection.unsupportedMethod == method.id
                            done(result.mapError { isCause ? HoldfastError(.unsupported, $0.description) : $0 })
                        }
                    }
                }
            }, completion: completion)
    }
}
