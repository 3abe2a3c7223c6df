import HoldfastAccess
import HoldfastBroker
import HoldfastBytes
import HoldfastNode
import HoldfastOperations

package enum TokenVerdict: Equatable {
    case accepted(VerifiedToken)
    /// The token is invalid, or its user is locked out. The client must not learn which.
    case refused
    /// This node cannot check the token now. The client should try again.
    case unknown
}

/// Checks the OAuth tokens of all ports. The computation thread parses them, one at a time and in turns by host.
package final class TokenLogins {
    /// Counters since the process began.
    package struct Counts {
        package var accepted: UInt64 = 0
        package var refused: UInt64 = 0
        package var unknown: UInt64 = 0
        /// Connections that were closed because their token had expired, or its key was withdrawn.
        package var endedConnections: UInt64 = 0
    }

    /// The sender of a token.
    package struct Sender {
        let host: ByteString
        let listener: String
        let isAbandoned: () -> Bool
        /// User that the token must name; nil for any.
        var requiredUser: ByteString?
        /// User that the sender has proven to be. Its renewal need not wait for the logins of strangers at its host.
        var knownUser: ByteString = ""

        package init(host: ByteString, listener: String, isAbandoned: @escaping () -> Bool) {
            self.host = host
            self.listener = listener
            self.isAbandoned = isAbandoned
        }
    }

    /// Reason for clients and the log if the verdict is `unknown`.
    package static let unknownReason = "this node cannot check the token now; try again"

    package let keys: ProviderKeys
    package internal(set) var counts = Counts()
    private unowned let hub: GatewayHub
    private let verifier: TokenVerifier
    private let checks = FairQueue()

    init(_ hub: GatewayHub, _ verifier: TokenVerifier, keys: ProviderKeys) {
        self.hub = hub
        self.verifier = verifier
        self.keys = keys
    }

    /// Checks a token, and logs why it is not accepted. `completion` is not called once the sender is abandoned.
    package func check(_ token: ByteString, from sender: Sender, _ completion: @escaping (TokenVerdict) -> Void) {
        // One byte above the limit is enough for the refusal, and a waiting check must not hold more memory.
        check(token.prefix(JSONWebToken.maximumBytes + 1), from: sender, isRefreshed: false, completion)
    }

    /// Whether a token that was accepted earlier would still be accepted.
    package func isCurrent(_ token: VerifiedToken) -> Bool {
        hub.agreedMilliseconds < token.expiry && keys.current?.contains(token.key) == true
            && hub.broker.isCurrent(token.credential, of: token.user)
    }

    private func check(
        _ token: ByteString, from sender: Sender, isRefreshed: Bool, _ completion: @escaping (TokenVerdict) -> Void
    ) {
        checks.add(host: sender.host, client: sender.knownUser, isDropped: sender.isAbandoned) { [unowned self] done in
            let work = { @Sendable [verifier, set = keys.current, now = hub.agreedMilliseconds] in
                verifier.verify(token, keys: set, now: now)
            }
            hub.replica.compute(work) { [weak self] outcome in
                defer { done() }
                guard let self, !sender.isAbandoned() else { return }
                switch outcome {
                case .valid(let verified): admit(verified, from: sender, completion)
                case .invalid(let error): completion(refuse(sender, error.description))
                case .unknownKey where isRefreshed: completion(refuse(sender, "no key of the provider has signed it"))
                case .unknownKey: awaitKeys(for: token, from: sender, completion)
                }
            }
        }
    }

    private func awaitKeys(for token: ByteString, from sender: Sender, _ completion: @escaping (TokenVerdict) -> Void) {
        keys.refresh(isAbandoned: sender.isAbandoned) { [unowned self] isRefreshed in
            if isRefreshed { return check(token, from: sender, isRefreshed: true, completion) }
            completion(giveUp(sender, "its key is unknown, and \(keys.problem?.description ?? "the provider is slow")"))
        }
    }

    private func admit(_ token: VerifiedToken, from sender: Sender, _ completion: @escaping (TokenVerdict) -> Void) {
        if let required = sender.requiredUser, required != token.user {
            return completion(refuse(sender, "the connection belongs to \(required.clipped)", user: token.user))
        }
        // The keys may have changed during the computation.
        if keys.isWithdrawn(token.key) { return completion(giveUp(sender, "the provider's keys have just changed")) }
        guard !hub.broker.isCurrent(token.credential, of: token.user) else {
            counts.accepted += 1
            hub.tokenGroups.record(token)
            return completion(.accepted(token))
        }
        hub.refusals.verify(basedOn: hub.refusals.version) { [unowned self] verdict in
            if sender.isAbandoned() { return }
            guard verdict == .confirmed else { return completion(giveUp(sender, RefusalVerifier.reason)) }
            completion(refuse(sender, "an ACL denies its user all operations on the cluster", user: token.user))
        }
    }

    private func refuse(_ sender: Sender, _ reason: String, user: ByteString? = nil) -> TokenVerdict {
        counts.refused += 1
        hub.metrics.failedAuthentications += 1
        audit(sender, "the token was refused: \(reason)", user: user)
        return .refused
    }

    private func giveUp(_ sender: Sender, _ reason: String) -> TokenVerdict {
        counts.unknown += 1
        audit(sender, "the token could not be checked: \(reason)", user: nil)
        return .unknown
    }

    /// `user` is nil unless the provider has signed it. Otherwise anybody could write any name into the log.
    private func audit(_ sender: Sender, _ reason: String, user: ByteString?) {
        hub.authorizer.auditFailedAuthentication(
            ofKnown: user, host: sender.host, listener: sender.listener, reason: reason)
    }
}
