import HoldfastBytes

/// Connections, time and random numbers for the state machines. `SocketNetwork` is the real one. No method blocks, and
/// none calls a handler or a completion before it returns.
package protocol ClientNetwork: AnyObject {
    /// Monotonic time. Any thread may read it.
    var now: Instant { get }
    /// Milliseconds since 1970.
    var wallMilliseconds: Int64 { get }
    func random() -> UInt64
    /// Starts to connect. The network keeps `handler` until the stream has failed or is closed.
    func connect(to address: BrokerAddress, handler: any StreamHandler) -> any ClientStream
    /// Runs `work` beside the client's thread, and then `completion` on that thread. Calls keep their order.
    func compute<Value: Sendable>(_ work: @escaping @Sendable () -> Value, then completion: @escaping (Value) -> Void)
    /// Asks the application for the password. Returns a function that cancels the request.
    func password(of credentials: SASLCredentials, _ completion: @escaping Completion<String>) -> () -> Void
}

/// A network that works only while its owner waits in `run`.
package protocol RunnableNetwork: ClientNetwork {
    /// Runs timers and connections on this thread until `isDone` returns true.
    func run(_ engine: ClientEngine, until isDone: () -> Bool)
}

/// A connection. It takes bytes before it is open.
package protocol ClientStream: AnyObject {
    /// Queues the bytes. The caller bounds their amount.
    func send(_ bytes: ByteSlice)
    /// Drops the unsent bytes and closes the connection. The handler gets no further call.
    func close()
}

package protocol StreamHandler: AnyObject {
    /// Memory for the next received bytes; never empty.
    func receiveBuffer() -> UnsafeMutableRawBufferPointer
    /// `count` bytes have arrived in `receiveBuffer()`.
    func onReceived(_ count: Int)
    /// All queued bytes are sent.
    func onDrained()
    /// The connection has ended. The code is `connectionLost` if it was open.
    func onFailure(_ error: HoldfastError)
}
