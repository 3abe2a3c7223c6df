import HoldfastAccess
import HoldfastAdminCore
import HoldfastBytes
import HoldfastDigests
import HoldfastGatewayCore
import HoldfastMonitoring
import HoldfastSystemIO

/// Name and password of HTTP's Basic scheme (RFC 7617).
package struct BasicCredentials {
    package let user: ByteString
    package let password: ByteSlice

    /// Nil if the request has no such credentials, or malformed ones.
    package init?(_ request: HTTPRequest) {
        guard let pair = request.credentials("basic").flatMap({ Base64.decode($0.description) }),
            let colon = pair.array.firstIndex(of: UInt8(ascii: ":")), colon <= NameKind.user.maximumBytes
        else { return nil }
        user = ByteString(pair.slice(0, colon))
        password = pair.dropFirst(colon + 1)
    }

    /// Whether these are RabbitMQ's default credentials.
    package var isDefault: Bool { user == "guest" && password == ByteSlice(utf8: "guest") }
}

/// Checks the passwords and OAuth tokens at one HTTP port. The checks run on a worker thread that all ports share.
package final class HTTPAuthenticator: AdminHandler {
    private static let maximumCached = 1000
    /// Delay of the response to a wrong password. It slows down guessing.
    private static let refusalDelay = Duration.milliseconds(100)

    package let context: AdminContext
    private let listener: String
    /// Accepted tokens, by their hashes.
    private var acceptedTokens: [ByteString: VerifiedToken] = [:]

    package init(_ context: AdminContext, listener: String) {
        self.context = context
        self.listener = listener
    }

    /// `completion` is not called if the client leaves before the check.
    package func check(
        _ credentials: BasicCredentials, _ reply: HTTPReply, _ completion: @escaping (PasswordVerdict) -> Void
    ) {
        let host = reply.clientHost
        hub.users.check(credentials.password, of: credentials.user, from: host, isAbandoned: { !reply.isConnected }) {
            [self] verdict in
            guard case .accepted = verdict else {
                hub.authorizer.auditFailedAuthentication(
                    of: credentials.user, host: host, listener: listener, reason: "wrong name or password")
                context.loop.schedule(after: Self.refusalDelay) { completion(verdict) }
                return
            }
            completion(verdict)
        }
    }

    private func hash(_ secret: ByteSlice) -> ByteString {
        ByteString(Digest.sha256.authenticate(secret, key: hub.settings.access.mockSaltSecret))
    }

    // MARK: OAuth tokens

    /// Returns `secret` if it has the form of an OAuth token, and this node takes such tokens.
    package func token(in secret: ByteString?) -> ByteString? {
        secret.flatMap { hub.tokens != nil && JSONWebToken.resembles($0) ? $0 : nil }
    }

    /// Facts of a token that was accepted before, and is still valid.
    func cached(token: ByteString) -> VerifiedToken? {
        acceptedTokens[hash(ByteSlice(token))].flatMap { hub.tokens?.isCurrent($0) == true ? $0 : nil }
    }

    /// `completion` is not called if the client leaves before the check.
    package func check(token: ByteString, _ reply: HTTPReply, _ completion: @escaping (TokenVerdict) -> Void) {
        if let known = cached(token: token) { return completion(.accepted(known)) }
        guard let tokens = hub.tokens else { return completion(.refused) }
        tokens.check(token, from: .init(host: reply.clientHost, listener: listener) { !reply.isConnected }) {
            [self] verdict in
            guard case .accepted(let verified) = verdict else {
                context.loop.schedule(after: Self.refusalDelay) { completion(verdict) }
                return
            }
            if acceptedTokens.count >= Self.maximumCached { acceptedTokens = [:] }
            acceptedTokens[hash(ByteSlice(token))] = verified
            completion(verdict)
        }
    }
}

extension AdminHandler {
    /// Makes a responder that passes on a user's 401 or 403 only if the leader confirms it. Otherwise it sends `retry`.
    package func verifyingRefusals(
        orSend retry: @autoclosure @escaping () -> HTTPResponse, _ respond: @escaping Responder
    ) -> Responder {
        { [refusals = hub.refusals] response in
            guard response.status == 401 || response.status == 403 else { return respond(response) }
            refusals.verify(basedOn: refusals.version) { respond($0 == .confirmed ? response : retry()) }
        }
    }
}

extension HTTPServerSettings {
    /// Makes room for an OAuth token in each request, if the node takes such tokens. A token that is sent as a Basic
    /// password is Base64-encoded, which makes it a third longer.
    package mutating func allowTokens(of hub: GatewayHub) {
        guard hub.tokens != nil else { return }
        let room = JSONWebToken.maximumBytes / 3 * 4
        requestLimit += room
        pathLimits = pathLimits.mapValues { $0 + room }
    }
}

extension HTTPRequest {
    /// Value of the header Authorization, if it has the scheme, which is given in lower case.
    package func credentials(_ scheme: ByteString) -> ByteString? {
        let parts = header("authorization")?.split(separator: " ") ?? []
        return parts.count == 2 && parts[0].lowercased() == scheme ? parts[1] : nil
    }
}

extension HTTPReply {
    /// Whether the caller has a loopback address.
    package var isLocal: Bool { Address("\(clientHost):80").map { isLoopbackAddress($0.host) } ?? false }
}
