import HoldfastBytes
import HoldfastDigests
import HoldfastKafkaWire

extension BrokerConnection {
    /// Asks for the broker's API versions (KIP-511), logs in, and checks the id of its cluster.
    func shakeHands(password: String, _ done: @escaping Completion<Void>) {
        hint = engine.settings.tls == nil ? "; it may require TLS, or may not be a Kafka port" : ""
        // Version 3 has the features. Kafka serves it since 2.4.
        if engine.settings.credentials != nil { versions[ApiKey.apiVersions.rawValue] = 3...3 }
        askForVersions(password: password, done)
    }

    private func askForVersions(password: String, _ done: @escaping Completion<Void>) {
        send(ApiVersionsRequest.own, ApiVersionsResponse.self) { [self] result in
            result.then(done) { response in
                if response.errorCode == .unsupportedVersion, versions[ApiKey.apiVersions.rawValue] != 0...0 {
                    versions[ApiKey.apiVersions.rawValue] = 0...0
                    return askForVersions(password: password, done)
                }
                try response.errorCode.check("\(address) refused to list its API versions")
                for theirs in response.apiKeys {
                    guard let ours = ApiKey(rawValue: theirs.apiKey).map({ SupportedApis[$0] }) else { continue }
                    let low = max(ours.minimumServed, theirs.minVersion)
                    let high = min(ours.maximum, theirs.maxVersion)
                    if low <= high { versions[theirs.apiKey] = low...high }
                }
                hint = ""
                // A Holdfast node names its cluster here already, so a node of another cluster gets no password.
                try requireOwnCluster(response.holdfastCluster)
                guard let credentials = engine.settings.credentials else { return checkCluster(done) }
                logIn(credentials, password) { $0.then(done) { self.checkCluster(done) } }
            }
        }
    }

    /// An address can pass to another cluster. Producer ids and offsets would have another meaning there.
    private func checkCluster(_ done: @escaping Completion<Void>) {
        let cutOff = "; it may have no connection to a leader"
        // A node without authentication serves a client at 127.0.0.1, but not at the address that it advertises.
        let asGuest =
            engine.counters.connectionsOpened == 0
            ? " at the first request; it may require authentication" : cutOff + ", or need a login at this address"
        hint = engine.settings.credentials == nil ? asGuest : cutOff
        send(MetadataRequest(topics: []), MetadataResponse.self) { [self] result in
            result.then(done) { response in
                try requireOwnCluster(response.clusterId?.description)
                engine.clusterID = engine.clusterID ?? response.clusterId?.description
                greeting = response
                if response.brokers.contains(where: { $0.host.description == address.host && $0.port == address.port })
                {
                    engine.hasReachedKafka = true
                }
                hint = response.controllerId < 0 ? "; \(HoldfastError.noLeader)" : cutOff
                done(.success(()))
            }
        }
    }

    private func requireOwnCluster(_ found: String?) throws(HoldfastError) {
        guard let known = engine.clusterID, let found, !known.utf8.elementsEqual(found.utf8) else { return }
        throw .unreachable("\(address) belongs to the cluster \(found), not to \(known)")
    }

    /// Logs in by SASL (KIP-43, KIP-152).
    private func logIn(_ credentials: SASLCredentials, _ password: String, _ done: @escaping Completion<Void>) {
        let name = credentials.mechanism.name
        send(SaslHandshakeRequest.with { $0.mechanism = ByteString(name) }, SaslHandshakeResponse.self) {
            [self] result in
            result.then(done) { choice in
                let offered = choice.mechanisms.joined(separator: ", ")
                let problem =
                    switch choice.errorCode {
                    case .illegalSaslState: "has no authentication on this port"
                    case .unsupportedSaslMechanism: "does not support \(name), only \(offered)"
                    default: "refused authentication with \(name)"
                    }
                try choice.errorCode.check("\(address) \(problem)")
                if credentials.mechanism == .oauthBearer { return logInByToken(credentials, password, done) }
                guard credentials.mechanism == .plain else { return logInByScram(credentials, password, done) }
                authenticate(ByteSlice(utf8: "\0\(credentials.user)\0\(password)"), credentials, done) { _ in
                    done(.success(()))
                }
            }
        }
    }

    /// Sends an OAuth token (KIP-255), and plans its renewal (KIP-368).
    private func logInByToken(_ credentials: SASLCredentials, _ token: String, _ done: @escaping Completion<Void>) {
        let message = ByteSlice(utf8: "n,,\u{1}auth=Bearer \(token)\u{1}\u{1}")
        send(SaslAuthenticateRequest.with { $0.authBytes = message }, SaslAuthenticateResponse.self) { [self] result in
            result.then(done) { response in
                // Kafka sends its refusal as a challenge (RFC 7628, section 3.2.2).
                let code: KafkaErrorCode = response.authBytes.isEmpty ? response.errorCode : .saslAuthenticationFailed
                try code.check("\(address) refused the OAuth token; the broker's log has the reason")
                if response.sessionLifetimeMs > 0 {
                    renewal.schedule(replacing: token, within: .milliseconds(response.sessionLifetimeMs)) { [self] in
                        renew(credentials, $0)
                    }
                }
                done(.success(()))
            }
        }
    }

    private func renew(_ credentials: SASLCredentials, _ token: String) {
        afterRenewal = []
        logIn(credentials, token) { [self] result in
            // The requests are tried again on a new connection, whose login reports a lasting refusal.
            if let error = result.error { onFailure(.lost(error.description)) }
            for request in afterRenewal.take() ?? [] { request() }
        }
    }

    private func logInByScram(_ credentials: SASLCredentials, _ password: String, _ done: @escaping Completion<Void>) {
        #if TLS
            let nonce = String(engine.network.random(), radix: 36) + String(engine.network.random(), radix: 36)
            let digest: Digest = credentials.mechanism == .scramSHA256 ? .sha256 : .sha512
            let opening = ScramClient(digest, user: credentials.user, password: password, nonce: nonce)
            let distrust = { [address] (error: any Error) in
                HoldfastError(.untrusted, "\(address) cannot be trusted with credentials: \(error)")
            }
            authenticate(opening.firstMessage, credentials, done) { [self] challenge in
                engine.network.compute {
                    var client = opening
                    return Result { (try client.finalMessage(for: challenge), client) }
                } then: { result in
                    result.mapError(distrust).then(done) { proof, client in
                        self.authenticate(proof, credentials, done) { signature in
                            done(Result { try client.verify(signature) }.mapError(distrust))
                        }
                    }
                }
            }
        #else
            done(.failure(HoldfastError(.unsupported, "SCRAM authentication needs the package trait TLS")))
        #endif
    }

    /// Sends one message of the SASL mechanism, and passes the broker's message to `next`.
    private func authenticate(
        _ message: ByteSlice, _ credentials: SASLCredentials, _ done: @escaping Completion<Void>,
        next: @escaping (ByteSlice) -> Void
    ) {
        send(SaslAuthenticateRequest.with { $0.authBytes = message }, SaslAuthenticateResponse.self) {
            [address] result in
            result.then(done) { response in
                try response.errorCode.check(
                    "\(address) refused to authenticate '\(credentials.user)'", response.errorMessage)
                next(response.authBytes)
            }
        }
    }
}

extension ApiVersionsRequest {
    static var own: Self { Self(clientSoftwareName: "holdfast", clientSoftwareVersion: "1") }
}

extension ApiVersionsResponse {
    /// Id of the cluster; nil if the broker is no Holdfast node, or if the version of the response is below 3.
    var holdfastCluster: String? {
        let prefix: ByteString = "holdfast.cluster="
        return supportedFeatures.first { $0.name.hasPrefix(prefix) }?.name.dropFirst(prefix.count).description
    }
}
