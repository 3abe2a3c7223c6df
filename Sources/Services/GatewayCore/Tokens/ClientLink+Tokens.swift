import HoldfastAccess
import HoldfastBroker
import HoldfastBytes
import HoldfastNode

/// The OAuth token of a connection. Only this node knows when it expires, so the leader still executes the requests
/// that this node has accepted before then.
struct TokenSession {
    enum Renewal { case none, awaitsToken, isChecking }

    /// Longest time for which one token keeps a connection open. Kafka's Java client overflows on a very long one.
    static let maximumLifetime = Duration.days(365)

    /// Longest time for which a connection outlives its token because the node is slow to handle its input.
    static let maximumOvertime = Duration.minutes(5)
    /// Time for which a link still counts as delayed after a pause ends. A throttled link reads briefly between two
    /// pauses, and must not be closed in that gap.
    static let delayMemory = Duration.seconds(1)

    /// `VerifiedToken.key`.
    let key: ByteString
    let end: Instant
    var renewal = Renewal.none
    /// Time until which the link counts as delayed by the node.
    var delayedUntil = Instant.zero
}

extension ClientLink {
    private static let expiryReason = "the token has expired"

    /// Time for which the client's token stays valid; nil if it has no token.
    package var tokenLifetime: Duration? { token.map { max($0.end - hub.now, .zero) } }

    /// Whether the client's token has expired. `checkTokenExpiry` decides how long the link stays open then.
    package var hasTokenExpired: Bool { token.map { hub.now >= $0.end } ?? false }

    /// Closes the connection instead of handling `frame`, if the token has expired. Returns whether it has.
    package func refuseIfTokenExpired(_ frame: ByteSlice) -> Bool {
        guard hasTokenExpired else { return false }
        hub.tokens?.counts.endedConnections += 1
        refuse(frame, Self.expiryReason)
        return true
    }

    /// Lets the next SASL message renew the token (KIP-368). Returns false unless the client has a token to renew.
    package func beginRenewal() -> Bool {
        guard login == nil, token?.renewal == TokenSession.Renewal.none else { return false }
        token?.renewal = .awaitsToken
        return true
    }

    /// Handles the message of SASL OAUTHBEARER, for a login or a renewal.
    func authenticate(bearer message: ByteSlice, _ completion: @escaping (AuthenticationResult) -> Void) {
        guard let bearer = BearerMessage(message) else {
            auditFailedAuthentication(of: nil, reason: "malformed OAUTHBEARER message")
            return refuseToken(completion)
        }
        logIn(token: bearer.token, as: bearer.user, completion)
    }

    /// Logs in with an OAuth token, or renews the link's token. If the token cannot be checked now, the connection is
    /// closed without a call of `completion`, so that the client tries again.
    package func logIn(
        token text: ByteString, as user: ByteString? = nil, _ completion: @escaping (AuthenticationResult) -> Void
    ) {
        guard let tokens = hub.tokens, mustLogIn != (token != nil) else { return completion(.illegalState) }
        let isRenewal = token != nil
        login?.step = .isComparing
        token?.renewal = .isChecking
        var sender = TokenLogins.Sender(host: client.host, listener: client.listener.name) {
            !self.isOpen || isRenewal && self.token == nil
        }
        sender.requiredUser = isRenewal ? client.user : user
        if isRenewal { sender.knownUser = client.user }
        tokens.check(text, from: sender) { [self] verdict in
            switch verdict {
            case .refused: refuseToken(completion)
            case .unknown: dismiss(reason: TokenLogins.unknownReason)
            // Grants, consumers and the leader's sessions keep the identity with which they began.
            case .accepted(let new) where isRenewal && new.groups != client.groups:
                endToken("the new token has other groups; connect again")
            case .accepted(let new):
                if !isRenewal { setUser(new.user, credential: new.credential) }
                let lifetime = min(new.expiry - hub.agreedMilliseconds, TokenSession.maximumLifetime.wholeMilliseconds)
                token = TokenSession(key: new.key, end: hub.now + .milliseconds(max(lifetime, 0)))
                completion(.accepted(.empty))
            }
        }
    }

    private func refuseToken(_ completion: (AuthenticationResult) -> Void) {
        token = nil
        hub.awaitLogin(of: self, SASLExchange(step: .isRefused, deadline: hub.now + SASLExchange.refusalDelay))
        completion(.refused)
    }

    /// Dismisses the client if its token has expired, and it may no longer renew it.
    ///
    /// A renewal can be late through no fault of the client. For example, it waits behind a minute's worth of publishes
    /// that a rate quota holds back. Closing the connection would discard them, so it stays open while it is delayed.
    func checkTokenExpiry(now: Instant) {
        if isMuted || waitsForNode { token?.delayedUntil = now + TokenSession.delayMemory }
        guard let token, isOpen else { return }
        let grace = allowsLateRenewal ? Duration.milliseconds(hub.settings.access.loginMilliseconds) : .zero
        guard now >= max(token.end + grace, min(token.delayedUntil, token.end + TokenSession.maximumOvertime)) else {
            return
        }
        hub.tokens?.counts.endedConnections += 1
        endToken(Self.expiryReason)
    }

    fileprivate func endToken(_ reason: String) {
        token = nil
        dismiss(reason: reason, mayDrain: true)
    }
}

extension GatewayHub {
    /// Lets clients log in with OAuth tokens. `saved` are the keys from before the start. Call it at most once.
    package func acceptTokens(
        _ verifier: TokenVerifier, keys settings: ProviderKeys.Settings, from source: any KeySource, saved: FetchedKeys?
    ) {
        let keys = ProviderKeys(settings, source: source, saved: saved, clock: node.clock)
        tokens = TokenLogins(self, verifier, keys: keys)
        // Whoever has stolen a key can sign a token that lasts for years.
        keys.onChange = { [unowned self, unowned keys] in
            for link in clients(where: { $0.isOpen && $0.token.map { keys.isWithdrawn($0.key) } == true }) {
                tokens?.counts.endedConnections += 1
                link.endToken("the provider has withdrawn the key of the token")
            }
        }
    }

    func tickTokens(now: Instant) {
        guard let tokens else { return }
        tokens.keys.tick()
        tokenGroups.send()
        for link in clients(where: { $0.token.map { now + TokenSession.delayMemory >= $0.end } == true }) {
            link.checkTokenExpiry(now: now)
        }
    }

    /// Ends the sessions of token users whom an access rule has locked out.
    func dismissLockedOutTokens() {
        guard tokens != nil else { return }
        for link in clients(where: { $0.token != nil && $0.permissions.isLockedOut }) {
            link.token = nil
            link.dismiss(reason: "an ACL has locked out user \(link.client.user)")
        }
    }
}
