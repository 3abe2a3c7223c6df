import HoldfastBytes
import HoldfastDigests
import HoldfastKafkaWire

extension BrokerConnection {
    /// Logs in by SASL (KIP-43, KIP-152). Call it only while no other request waits for a response.
    func logIn(_ login: LoginSettings, until deadline: Instant) throws(RequestError) {
        let choice = try exchange(
            SaslHandshakeRequest(mechanism: login.mechanism.rawValue), SaslHandshakeResponse.self,
            timeoutMilliseconds: milliseconds(until: deadline))
        switch choice.errorCode {
        case .none: break
        case .illegalSaslState: throw refusal(choice.errorCode, "\(address) takes no logins on this port")
        case .unsupportedSaslMechanism:
            let offered = choice.mechanisms.joined(separator: ", ")
            throw refusal(
                choice.errorCode, "\(address) does not take \(login.mechanism.rawValue), only \(offered)")
        default: throw refusal(choice.errorCode, "\(address) refuses a login by \(login.mechanism.rawValue)")
        }
        switch login.mechanism {
        case .plain:
            _ = try authenticate(ByteSlice(utf8: "\0\(login.user)\0\(login.password)"), login, deadline)
        case .scramSHA256: try logIn(.sha256, login, deadline)
        case .scramSHA512: try logIn(.sha512, login, deadline)
        }
    }

    private func logIn(_ digest: Digest, _ login: LoginSettings, _ deadline: Instant) throws(RequestError) {
        var proof = ScramClient(digest, user: login.user, password: login.password, nonce: newNonce())
        let challenge = try authenticate(proof.firstMessage, login, deadline)
        let final = try verifying { () throws(ScramClient.ScramError) in try proof.finalMessage(for: challenge) }
        let serverFinal = try authenticate(final, login, deadline)
        try verifying { () throws(ScramClient.ScramError) in try proof.verify(serverFinal) }
    }

    private func verifying<Result>(
        _ body: () throws(ScramClient.ScramError) -> Result
    ) throws(RequestError) -> Result {
        do throws(ScramClient.ScramError) {
            return try body()
        } catch {
            throw .failed(.untrusted("\(address) cannot be trusted with a login: \(error.reason)"))
        }
    }

    /// Sends one message of the SASL mechanism and returns the broker's response.
    private func authenticate(
        _ message: ByteSlice, _ login: LoginSettings, _ deadline: Instant
    ) throws(RequestError) -> ByteSlice {
        let response = try exchange(
            SaslAuthenticateRequest(authBytes: message), SaslAuthenticateResponse.self,
            timeoutMilliseconds: milliseconds(until: deadline))
        guard response.errorCode.isError else { return response.authBytes }
        let reason = response.errorMessage.map { ": \($0)" } ?? ""
        throw refusal(response.errorCode, "\(address) does not let '\(login.user)' in\(reason)")
    }

    private func refusal(_ code: KafkaErrorCode, _ detail: String) -> RequestError {
        .failed(.refused(code: code.rawValue, name: code.name, detail: detail))
    }
}
