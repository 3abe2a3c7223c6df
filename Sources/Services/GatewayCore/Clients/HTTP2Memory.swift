import HoldfastAccess
import HoldfastBroker
import HoldfastBytes
import HoldfastNode

/// A connection that holds incomplete HTTP/2 requests.
package protocol HTTP2Holder: AnyObject {
    /// Fails the calls whose requests are held, and frees their memory.
    func refuseHeldCalls(reason: String)
}

/// Shared memory budget for the requests that arrive over HTTP/2. It counts received bytes, not announced ones.
///
/// Above a user's memory quota, that user's connection with the oldest request loses its incomplete calls. Waiting
/// could deadlock: a connection interleaves its requests, so it would wait while it holds memory.
///
/// Clients that have not logged in have a budget of their own. There the host with the most bytes loses its calls. A
/// client with a valid signature never needs that budget: it logs in by the headers of its first large request.
package final class HTTP2Memory {
    private struct Claim {
        let holder: any HTTP2Holder
        let link: ClientLink
        let bytes: Int
        let since: Instant
        /// Quota usage that is charged; nil before the login.
        let usage: QuotaUsage?
    }

    /// Smallest limit, in which a user's memory quota has room for the largest request.
    package static let minimumBytes = 64 << 20
    private static let bytesBeforeLogin = 32 << 20
    /// Size up to which a connection's requests are not counted, like those in the buffer of any other connection.
    package static let guaranteedBytes = 128 << 10

    /// Claims by the number of their link.
    private var claims: [UInt64: Claim] = [:]
    /// Bytes of the clients that have not logged in, by host.
    private var loginUsage = Tally<ByteString>()

    package init() {}

    /// Notes that `holder` now holds `bytes`, the oldest of which arrived at `since`.
    package func update(_ holder: any HTTP2Holder, of link: ClientLink, bytes: Int, since: @autoclosure () -> Instant) {
        release(link)
        guard bytes > Self.guaranteedBytes else { return }
        let usage = link.mustLogIn ? nil : link.quotaUsage
        let claim = Claim(holder: holder, link: link, bytes: bytes, since: since(), usage: usage)
        claims[link.number] = claim
        charge(bytes, to: claim)
        guard let usage else { return reclaimBeforeLogin() }
        guard usage.room(for: .grpcRequests) < 0 else { return }
        let holders = oldestFirst { $0.usage != nil }
        link.replica.quotas.reclaim(.grpcRequests, from: holders, owner: \.link.client.principal) {
            refuse($0, "the user's incomplete requests exceed \($0.link.quotaUsage.quota(of: .grpcRequests)) bytes")
        }
    }

    package func release(_ link: ClientLink) {
        if let claim = claims.removeValue(forKey: link.number) { charge(-claim.bytes, to: claim) }
    }

    private func charge(_ bytes: Int, to claim: Claim) {
        guard let usage = claim.usage else { return loginUsage.add(bytes, to: claim.link.client.host) }
        usage.add(bytes, of: .grpcRequests)
    }

    private func reclaimBeforeLogin() {
        while loginUsage.total > Self.bytesBeforeLogin {
            let host = loginUsage.owners.max { loginUsage[$0] < loginUsage[$1] }
            guard let oldest = oldestFirst({ $0.usage == nil && $0.link.client.host == host }).first else { return }
            refuse(oldest, "the incomplete requests before authentication exceed \(Self.bytesBeforeLogin) bytes")
        }
    }

    private func oldestFirst(_ isWanted: (Claim) -> Bool) -> [Claim] {
        claims.values.filter(isWanted).sorted { ($0.since, $0.link.number) < ($1.since, $1.link.number) }
    }

    private func refuse(_ claim: Claim, _ reason: String) {
        release(claim.link)
        claim.holder.refuseHeldCalls(reason: reason)
    }
}
