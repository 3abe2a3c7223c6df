import HoldfastBytes
import HoldfastGatewayCore
import HoldfastKafkaWire
import HoldfastNode

/// SASL authentication (KIP-43, KIP-152): SaslHandshake chooses the mechanism; SaslAuthenticate carries the messages.
/// A client with an OAuth token (KIP-255) repeats both to renew it (KIP-368).
extension KafkaSession {
    static let allowedBeforeLogin: Set<ApiKey> = [.apiVersions, .saslHandshake, .saslAuthenticate]

    func isAllowed(_ key: ApiKey) -> Bool { !link.mustLogIn || Self.allowedBeforeLogin.contains(key) }

    func saslHandshake(_ header: KafkaRequestHeader, _ request: SaslHandshakeRequest) {
        let isRenewal = request.mechanism == SASLMechanism.bearerName && header.apiVersion > 0 && link.beginRenewal()
        guard let isKnown = isRenewal ? true : link.chooseMechanism(request.mechanism) else {
            respond(header, SaslHandshakeResponse.with { $0.errorCode = .illegalSaslState })
            if link.mustLogIn { link.close(reason: "the client has already chosen a SASL mechanism") }
            return
        }
        var response = SaslHandshakeResponse.with { $0.mechanisms = link.hub.saslMechanisms }
        usesToken = request.mechanism == SASLMechanism.bearerName
        expectsBareSasl = isKnown && header.apiVersion == 0
        if isKnown { return respond(header, response) }
        response.errorCode = .unsupportedSaslMechanism
        respond(header, response)
        // Names have at most 20 characters (RFC 4422, section 3.1). A longer one may be a secret in the wrong field.
        link.close(reason: "SASL mechanism \(request.mechanism.clipped(to: 20)) is not supported")
    }

    /// Handles a SASL message after version 0 of the handshake. That form has no error codes, so a refused client only
    /// sees its connection close.
    func authenticate(bare message: ByteSlice) {
        let ticket = reserve(holding: 0)
        link.authenticate(message) { [self] result in
            switch result {
            case .challenge(let reply), .accepted(let reply):
                expectsBareSasl = link.mustLogIn
                var writer = ByteWriter()
                writer.uint32(UInt32(reply.count))
                writer.bytes(reply)
                fill(ticket, [.memory(writer.finish())])
            case .refused: break
            case .illegalState: link.close(reason: "the client sent a SASL message out of sequence")
            }
        }
    }

    func saslAuthenticate(_ header: KafkaRequestHeader, _ request: SaslAuthenticateRequest) {
        let ticket = reserve(holding: 0)
        link.authenticate(request.authBytes) { [self] result in
            switch result {
            case .challenge(let message), .accepted(let message):
                var response = SaslAuthenticateResponse.with { $0.authBytes = message }
                // A lifetime of 0 would mean that the session never ends.
                if let lifetime = link.tokenLifetime { response.sessionLifetimeMs = max(lifetime.wholeMilliseconds, 1) }
                fill(ticket, header, response)
            case .refused:
                let reason = usesToken ? "the token was refused" : "user name or password is wrong"
                let error = ApiError(.saslAuthenticationFailed, reason)
                fill(ticket, header, SaslAuthenticateResponse.with(error: error))
            case .illegalState:
                let error = ApiError(.illegalSaslState, "no SASL mechanism was chosen, or authentication has finished")
                fill(ticket, header, SaslAuthenticateResponse.with(error: error))
                link.close(reason: error.message)
            }
        }
    }
}
