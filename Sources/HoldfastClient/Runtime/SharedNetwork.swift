import HoldfastBytes

/// Uses a `SocketNetwork` with other TLS settings, so that one thread can run the clients of two clusters.
package final class SharedNetwork: ClientNetwork {
    private let base: SocketNetwork
    private let tls: ClientTLS?

    /// Reads the files that `tls` names.
    package init(_ base: SocketNetwork, tls: TLSSettings?) throws(HoldfastError) {
        self.base = base
        self.tls = try tls.map(ClientTLS.init)
    }

    package var now: Instant { base.now }
    package var wallMilliseconds: Int64 { base.wallMilliseconds }
    package func random() -> UInt64 { base.random() }

    package func connect(to address: BrokerAddress, handler: any StreamHandler) -> any ClientStream {
        base.open(to: address, handler: handler, tls: tls?.session(for: address))
    }

    package func compute<Value: Sendable>(
        _ work: @escaping @Sendable () -> Value, then completion: @escaping (Value) -> Void
    ) {
        base.compute(work, then: completion)
    }

    package func password(of credentials: SASLCredentials, _ completion: @escaping Completion<String>) -> () -> Void {
        base.password(of: credentials, completion)
    }
}
