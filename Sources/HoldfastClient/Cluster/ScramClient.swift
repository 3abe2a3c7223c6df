#if TLS
    import HoldfastBytes
    import HoldfastDigests

    /// The client's side of one login by SCRAM (RFC 5802), without channel binding.
    struct ScramClient {
        /// Reason to end the login: the broker refuses it, or sends a message that is malformed or unacceptable.
        struct ScramError: Error, Equatable, CustomStringConvertible {
            let reason: String
            var description: String { reason }
        }

        /// Accepted range of hash iterations. With fewer, an eavesdropper could guess the password from a recorded
        /// login (RFC 7677, section 4). More iterations would keep the client busy for seconds.
        static let iterations: ClosedRange<UInt32> = 4096...1_000_000

        private let digest: Digest
        private let password: String
        private let opening: String
        private let nonce: String
        /// Expected signature of the broker, which proves that it knows the user's keys; nil before `finalMessage`.
        private var signature: ByteSlice?

        /// Begins a login. `nonce` must be random characters without a comma.
        init(_ digest: Digest, user: String, password: String, nonce: String) {
            self.digest = digest
            self.password = password
            self.nonce = nonce
            opening = "n=\(Self.escaped(user)),r=\(nonce)"
        }

        private static func escaped(_ name: String) -> String {
            name.reduce(into: "") { $0 += $1 == "," ? "=2C" : $1 == "=" ? "=3D" : String($1) }
        }

        var firstMessage: ByteSlice { ByteSlice(utf8: "n,," + opening) }

        /// Returns the client's proof. `challenge` has the broker's nonce, the user's salt and the iteration count.
        mutating func finalMessage(for challenge: ByteSlice) throws(ScramError) -> ByteSlice {
            let text = challenge.text
            let fields = ScramMessage.attributes(ByteString(text))
            guard let joined = fields["r"], joined.hasPrefix(ByteString(nonce)), joined.count > nonce.utf8.count,
                let salt = fields["s"].flatMap({ Base64.decode($0.description) }),
                let iterations = fields["i"].flatMap({ UInt32($0) })
            else { throw ScramError(reason: "its challenge is not a SCRAM message") }
            guard Self.iterations.contains(iterations) else {
                throw ScramError(reason: "it asks for \(iterations) iterations, not \(Self.iterations)")
            }
            let salted = digest.pbkdf2(ByteSlice(utf8: password), salt: salt, iterations: iterations)
            let clientKey = digest.authenticate(ByteSlice(utf8: "Client Key"), key: salted)
            // "biws" is "n,," in Base64: the login is not tied to a certain TLS connection (no channel binding).
            let withoutProof = "c=biws,r=\(joined)"
            let proven = ByteSlice(utf8: "\(opening),\(text),\(withoutProof)")
            let clientSignature = digest.authenticate(proven, key: digest.hash(clientKey))
            let proof = ByteSlice(zip(clientKey.array, clientSignature.array).map { $0 ^ $1 })
            signature = digest.authenticate(
                proven, key: digest.authenticate(ByteSlice(utf8: "Server Key"), key: salted))
            return ByteSlice(utf8: "\(withoutProof),p=\(Base64.encode(proof))")
        }

        /// Checks the signature in the broker's last message.
        func verify(_ message: ByteSlice) throws(ScramError) {
            let fields = ScramMessage.attributes(ByteString(message))
            if let refusal = fields["e"] { throw ScramError(reason: refusal.description) }
            guard let signature, let shown = fields["v"].flatMap({ Base64.decode($0.description) }),
                shown.isEqualInConstantTime(to: signature)
            else {
                throw ScramError(reason: "it does not know the user's password itself")
            }
        }
    }
#endif
