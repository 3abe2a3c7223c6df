import HoldfastBytes

/// Source of a client's connections, time and random numbers. `SystemNetwork` is the real one; tests use a simulation.
package protocol ClientNetwork: AnyObject {
    /// Monotonic time: it never goes back.
    var now: Instant { get }
    /// Milliseconds since 1970.
    var wallMilliseconds: Int64 { get }
    func random() -> UInt64
    func pause(for duration: Duration)
    func connect(
        to address: BrokerAddress, timeoutMilliseconds: Int
    ) throws(ConnectionError) -> any ClientStream
}

/// An open connection. It cannot be used after an error. Releasing the last reference closes it.
package protocol ClientStream: AnyObject {
    func send(_ bytes: ByteSlice, timeoutMilliseconds: Int) throws(ConnectionError)
    /// Next frame, without its length prefix; nil if none is complete in time. A timeout of 0 does not wait.
    func receiveFrame(maximum: Int, timeoutMilliseconds: Int) throws(ConnectionError) -> ByteSlice?
}

/// A connection could not be opened, or has failed. Requests sent on it may have been executed.
package struct ConnectionError: Error, Equatable {
    package enum Kind: Sendable {
        /// A network error or a timeout.
        case broken
        case closed
        /// The broker's certificate is not trusted.
        case untrusted
        /// The TLS handshake failed, or only one side uses TLS.
        case tlsMismatch
        case notKafka
    }

    package let reason: String
    package let kind: Kind

    package init(_ reason: String, _ kind: Kind = .broken) {
        self.reason = reason
        self.kind = kind
    }
}
