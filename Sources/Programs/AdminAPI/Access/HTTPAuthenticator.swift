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

/// Checks the passwords at one HTTP port. A worker thread compares them, in turns with those of all other protocols.
package final class HTTPAuthenticator: AdminHandler {
    private static let maximumCached = 1000
    /// Delay of the response to a wrong password. It slows down guessing.
    private static let refusalDelay = Duration.milliseconds(100)

    package let context: AdminContext
    private let listener: String
    /// Last accepted login of each host and user. Each request has the password, and a comparison takes milliseconds.
    private var accepted: [[ByteString]: (hash: ByteString, proof: PasswordProof)] = [:]

    package init(_ context: AdminContext, listener: String) {
        self.context = context
        self.listener = listener
    }

    /// Proof of a login that was accepted before, and is still right.
    func cachedProof(of credentials: BasicCredentials, from host: ByteString) -> PasswordProof? {
        let key = [host, credentials.user]
        if let last = accepted[key], last.hash == hash(credentials),
            hub.users.isCurrent(last.proof, of: credentials.user)
        {
            return last.proof
        }
        // After a wrong guess, the right password must wait for its check, too.
        accepted[key] = nil
        return nil
    }

    /// `completion` is not called if the client leaves before the check.
    package func check(
        _ credentials: BasicCredentials, _ reply: HTTPReply, _ completion: @escaping (PasswordVerdict) -> Void
    ) {
        let host = reply.clientHost
        if let proof = cachedProof(of: credentials, from: host) { return completion(.accepted(proof)) }
        hub.users.check(credentials.password, of: credentials.user, from: host, isAbandoned: { !reply.isConnected }) {
            [self] verdict in
            guard case .accepted(let proof) = verdict else {
                hub.authorizer.auditFailedAuthentication(
                    of: credentials.user, host: host, listener: listener, reason: "wrong name or password")
                context.loop.schedule(after: Self.refusalDelay) { completion(verdict) }
                return
            }
            if accepted.count >= Self.maximumCached { accepted = [:] }
            accepted[[host, credentials.user]] = (hash(credentials), proof)
            completion(verdict)
        }
    }

    private func hash(_ credentials: BasicCredentials) -> ByteString {
        ByteString(Digest.sha256.authenticate(credentials.password, key: hub.settings.access.mockSaltSecret))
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
