import HoldfastAccess
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastNode
import HoldfastPorts

/// The identity provider as one node sees it.
package final class SimulatedProvider: KeySource {
    /// The published key set; nil during an outage.
    package var document: ByteSlice?
    /// Whether fetches wait for `respond`.
    package var isSlow = false
    package private(set) var fetchCount = 0
    private let clock: any Clock
    private var pending: (() -> Void)?

    /// Lets the clients of `hub` log in with tokens.
    @discardableResult package init(
        _ document: ByteSlice?, for hub: GatewayHub, _ verifier: TokenVerifier, saved: FetchedKeys? = nil
    ) {
        self.document = document
        clock = hub.node.clock
        hub.acceptTokens(verifier, keys: ProviderKeys.Settings(), from: self, saved: saved)
    }

    package func fetch(_ done: @escaping (Result<FetchedKeys, TokenError>) -> Void) {
        fetchCount += 1
        let result = Result { () throws(TokenError) in
            guard let document else { throw TokenError("the provider is down") }
            return FetchedKeys(try KeySet(document), time: clock.wallMilliseconds)
        }
        if isSlow { pending = { done(result) } } else { done(result) }
    }

    /// Ends a slow fetch, with the key set from its start.
    package func respond() { pending.take()?() }
}
