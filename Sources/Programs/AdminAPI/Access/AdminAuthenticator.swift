import HoldfastAccess
import HoldfastAdminCore
import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastMonitoring
import HoldfastSystemIO

/// Finds the user of a request to the admin port, by a password, a session or an OAuth token.
package final class AdminAuthenticator: AdminHandler {
    package let context: AdminContext
    private let keys: KeyRing?
    private let passwords: HTTPAuthenticator

    package init(_ context: AdminContext, keys: KeyRing?) {
        self.context = context
        self.keys = keys
        passwords = HTTPAuthenticator(context, listener: AdminCaller.listener.name)
    }

    /// Whether the request claims to come from a user. Probes and the web UI's files ignore such a claim. So does a
    /// node without a key, because it allows no changes.
    package func applies(to request: HTTPRequest) -> Bool {
        let bearer = request.credentials("bearer")
        let hasLogin =
            request.credentials("basic") != nil || bearer?.hasPrefix(SessionToken.prefix) == true
            || passwords.token(in: bearer) != nil
        return hasLogin && keys != nil && !AdminGuard.probes.contains(request.path) && !WebUIFiles.has(request.path)
    }

    /// The caller, if it is known without a comparison of passwords.
    package func knownCaller(of request: HTTPRequest, from host: ByteString) -> AdminCaller? {
        if let credentials = BasicCredentials(request) {
            let proof = hub.users.cachedProof(of: credentials.password, of: credentials.user, from: host)
            return proof.map { _ in caller(credentials.user, host) }
        }
        let token = request.credentials("bearer") ?? ""
        if passwords.token(in: token) != nil { return passwords.cached(token: token).map { caller($0, host) } }
        let now = hub.agreedMilliseconds
        let session = SessionToken.verify(token, now: now, keys: keys?.accepted ?? []) { user in
            ScramMechanism.allCases.compactMap { broker.users.credential(of: user, $0) }
        }
        guard let (user, end) = session, !broker.hasEndedSession(of: user, expiry: end) else { return nil }
        var known = caller(user, host)
        known.sessionEnd = end
        return known
    }

    package func check(
        _ request: HTTPRequest, _ reply: HTTPReply, _ completion: @escaping (Result<AdminCaller, AdminError>) -> Void
    ) {
        let host = reply.clientHost
        func refuse(_ user: ByteString?, _ reason: String) {
            hub.authorizer.auditFailedAuthentication(
                of: user, host: host, listener: AdminCaller.listener.name, reason: reason)
            completion(.failure(.authenticationFailed))
        }
        if let token = passwords.token(in: request.credentials("bearer")) {
            return passwords.check(token: token, reply) { [self] verdict in
                switch verdict {
                case .accepted(let verified): completion(.success(caller(verified, host)))
                case .refused: completion(.failure(.tokenRefused))
                case .unknown: completion(.failure(.tokenUnchecked))
                }
            }
        }
        guard let credentials = BasicCredentials(request) else {
            if let caller = knownCaller(of: request, from: host) { return completion(.success(caller)) }
            // Another node may have issued the token, for a user or a password that this one does not know yet.
            return hub.refusals.verify(basedOn: hub.refusals.version) { [self] verdict in
                if let caller = knownCaller(of: request, from: host) { return completion(.success(caller)) }
                if verdict == .unknown { return completion(.failure(.unverifiedRefusal)) }
                refuse(nil, "the credentials are malformed, or the session has ended")
            }
        }
        if credentials.isDefault, request.isProxied {
            return refuse(credentials.user, "the default password, through a proxy")
        }
        passwords.check(credentials, reply) { [self] verdict in
            if case .unknown = verdict { return completion(.failure(.unverifiedRefusal)) }
            guard case .accepted(let proof) = verdict, let key = keys?.current else {
                return completion(.failure(.authenticationFailed))
            }
            var caller = caller(credentials.user, host)
            caller.makeSession = { SessionToken.make(for: credentials.user, proof.credential, end: $0, key: key) }
            completion(.success(caller))
        }
    }

    private func caller(_ user: ByteString, _ host: ByteString) -> AdminCaller {
        AdminCaller(user: user, host: host, hub)
    }

    private func caller(_ token: VerifiedToken, _ host: ByteString) -> AdminCaller {
        AdminCaller(user: token.user, groups: token.groups, host: host, hub)
    }
}
