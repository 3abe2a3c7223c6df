import HoldfastAccess
import HoldfastBroker
import HoldfastBytes
import HoldfastNode
import HoldfastOperations

/// Rate quotas that apply to one connection. They are looked up again when the client id or the quota settings change.
struct RateQuotaUsage {
    fileprivate var clientID: ByteSlice?
    fileprivate var changedAt: UInt64 = 0
    fileprivate var produce: RateQuotaBucket?
    fileprivate var fetch: RateQuotaBucket?
    fileprivate var request: RateQuotaBucket?
    /// Time up to which the current request's processing is charged to the request time quota, by
    /// `Turns.stopwatch`. Nil between requests, and if no such quota applies.
    fileprivate var chargedUntil: Instant?
    /// Whether `mustAwaitRateQuota` has seen a request that stores messages, and one that reads messages.
    fileprivate var hasBegun = (produce: false, fetch: false)

    fileprivate func bucket(ofBytes kind: RateQuotaKind) -> RateQuotaBucket? {
        kind == .producerByteRate ? produce : fetch
    }
}

/// Throttling as in KIP-219: a response tells the client how long to wait; meanwhile the link does not read.
extension ClientLink: PermissionsDelegate {
    /// Looks up the client's quotas and starts timing a request. Call this before the request is handled. `clientID` is
    /// the name that the client gives itself in the request.
    package func beginRateQuotas(clientID: ByteSlice?) {
        if findRateQuotas(clientID: clientID) {
            rateUsage.chargedUntil = rateUsage.request == nil ? nil : hub.turns.stopwatch?()
        }
    }

    /// Returns false if no quota can apply to the link.
    private func findRateQuotas(clientID: ByteSlice?) -> Bool {
        let changedAt = replica.rateQuotasChangedAt
        guard changedAt > 0, !isForwarded else { return false }
        if rateUsage.changedAt != changedAt || rateUsage.clientID != clientID {
            let user = client.user
            let name = ByteString(clientID ?? .empty)
            rateUsage = RateQuotaUsage(
                clientID: clientID?.detached(), changedAt: changedAt,
                produce: hub.rateQuotas.bucket(.producerByteRate, user: user, client: name),
                fetch: hub.rateQuotas.bucket(.consumerByteRate, user: user, client: name),
                request: hub.rateQuotas.bucket(.requestPercentage, user: user, client: name))
        }
        return true
    }

    /// Whether the connection's first request that stores or reads messages must wait, because the quota is used up.
    /// The link is muted then. Otherwise a client would pass its quota with a new connection for each request.
    package func mustAwaitRateQuota(_ kind: RateQuotaKind, clientID: ByteSlice? = nil) -> Bool {
        guard findRateQuotas(clientID: clientID), !mustLogIn, let bucket = rateUsage.bucket(ofBytes: kind) else {
            return false
        }
        let isProduce = kind == .producerByteRate
        if isProduce ? rateUsage.hasBegun.produce : rateUsage.hasBegun.fetch { return false }
        if isProduce { rateUsage.hasBegun.produce = true } else { rateUsage.hasBegun.fetch = true }
        return throttle(bucket.charge(0, now: hub.now)) > 0
    }

    /// Like `mustAwaitRateQuota`, and holds the request's frame until the wait is over.
    package func holdForRateQuota(_ kind: RateQuotaKind, clientID: ByteSlice? = nil, _ frame: ByteSlice) -> Bool {
        guard mustAwaitRateQuota(kind, clientID: clientID) else { return false }
        holdsForRateQuota = true
        hold(frame)
        return true
    }

    /// Charges the `bytes` of messages to `user`, for a protocol without client ids. The connection may have ended
    /// since the request, or may have another user by now.
    package func charge(_ kind: RateQuotaKind, bytes: Int, to user: ByteString) {
        let changedAt = replica.rateQuotasChangedAt
        guard changedAt > 0 else { return }
        let isKnown = rateUsage.changedAt == changedAt && user == client.user
        let bucket = isKnown ? rateUsage.bucket(ofBytes: kind) : hub.rateQuotas.bucket(kind, user: user, client: "")
        if let wait = bucket?.charge(Double(bytes), now: hub.now), isOpen { _ = throttle(wait) }
    }

    /// Charges the request's processing time. Call this when the event loop has finished its work on the request, even
    /// if the response follows later.
    package func endRateQuotas() {
        _ = chargeTime()
        rateUsage.chargedUntil = nil
    }

    /// Charges the `bytes` of a produce request. Returns the milliseconds that the client should wait. If `hasResponse`
    /// is false (acks=0), the client is not told, but nothing is read from it during this time.
    package func chargeProduce(_ bytes: Int, hasResponse: Bool) -> Int32 {
        guard let bucket = rateUsage.produce else { return chargeTime() }
        return max(throttle(bucket.charge(Double(bytes), now: hub.now)), hasResponse ? chargeTime() : 0)
    }

    package var hasFetchRateQuota: Bool { rateUsage.fetch != nil }

    /// Charges the `bytes` of the records in a response. Returns the milliseconds that the client should wait.
    package func chargeFetch(_ bytes: Int) -> Int32 {
        guard let bucket = rateUsage.fetch else { return chargeTime() }
        return max(throttle(bucket.charge(Double(bytes), now: hub.now)), chargeTime())
    }

    /// Maximum wait because of the quota on request time, in milliseconds; the same as in Kafka.
    private static let maximumTimeThrottle: Int32 = 1000

    private func chargeTime() -> Int32 {
        guard let bucket = rateUsage.request, let start = rateUsage.chargedUntil, let time = hub.turns.stopwatch?()
        else {
            return 0
        }
        rateUsage.chargedUntil = time
        let used = (time - start).fractional(.nanoseconds)
        return throttle(min(bucket.charge(used, now: hub.now), Self.maximumTimeThrottle))
    }

    private func throttle(_ milliseconds: Int32) -> Int32 {
        guard milliseconds > 0 else { return 0 }
        hub.metrics.throttledRequests += 1
        let end = hub.now + .milliseconds(milliseconds)
        if mutedUntil == .zero { hub.waiting.addMuted(self) }
        if end > mutedUntil {
            hub.metrics.throttleMilliseconds += UInt64((end - max(mutedUntil, hub.now)).wholeMilliseconds)
            mutedUntil = end
        }
        pauseIfFull()
        return milliseconds
    }

    func unmute() {
        mutedUntil = .zero
        if !hasClientClosed { pausedSince = hub.now }
        if holdsForRateQuota {
            holdsForRateQuota = false
            release()
        }
        resume()
    }
}
