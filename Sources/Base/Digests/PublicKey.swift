#if TLS
    import HoldfastBytes
    import HoldfastCOpenSSL

    /// Signature algorithms with SHA-256, by their names in RFC 7518.
    package enum SignatureAlgorithm: String, CaseIterable, Sendable {
        /// RSA with the padding of PKCS #1 version 1.5.
        case rs256 = "RS256"
        /// RSA with the padding PSS.
        case ps256 = "PS256"
        /// ECDSA on the curve P-256. A signature is the numbers r and s, of 32 bytes each.
        case es256 = "ES256"
    }

    /// An RSA or P-256 key that verifies signatures. It never changes, so any thread may use it.
    package final class PublicKey: @unchecked Sendable {
        /// Accepted sizes of a modulus, in bits. Smaller ones are unsafe, and larger ones are slow.
        private static let modulusBits: ClosedRange<Int32> = 2048...8192
        private static let coordinateBytes = 32

        /// The key as X.509's SubjectPublicKeyInfo. Equal keys have equal encodings.
        package let encoding: ByteString
        private let key: OpaquePointer
        private let isRSA: Bool

        /// Makes an RSA key from big-endian numbers; nil if they are unsafe or too large.
        package convenience init?(modulus: ByteSlice, exponent: ByteSlice) {
            let digits = exponent.array.drop { $0 == 0 }
            // With the exponent 1, anybody could sign.
            guard modulus.count <= 2048, digits.count <= 4, let last = digits.last, last % 2 == 1, digits != [1] else {
                return nil
            }
            let numbers = DER.sequence(DER.integer(modulus) + DER.integer(exponent))
            self.init(algorithm: DER.rsaAlgorithm, bits: numbers, isRSA: true)
        }

        /// Makes a P-256 key; nil if the point is not on the curve.
        package convenience init?(x: ByteSlice, y: ByteSlice) {
            guard x.count == Self.coordinateBytes, y.count == Self.coordinateBytes else { return nil }
            self.init(algorithm: DER.p256Algorithm, bits: [4] + x.array + y.array, isRSA: false)
        }

        private init?(algorithm: [UInt8], bits: [UInt8], isRSA: Bool) {
            defer { ERR_clear_error() }
            let encoding = DER.sequence(DER.sequence(algorithm) + DER.element(3, [0] + bits))
            let parsed = encoding.withUnsafeBufferPointer { buffer in
                var next = buffer.baseAddress
                return d2i_PUBKEY(nil, &next, buffer.count)
            }
            guard let parsed, !isRSA || Self.modulusBits.contains(EVP_PKEY_get_bits(parsed)) else {
                EVP_PKEY_free(parsed)
                return nil
            }
            key = parsed
            self.encoding = ByteString(encoding)
            self.isRSA = isRSA
        }

        deinit { EVP_PKEY_free(key) }

        package func supports(_ algorithm: SignatureAlgorithm) -> Bool { isRSA == (algorithm != .es256) }

        /// Whether the holder of the private key has signed `message`.
        package func verifies(_ signature: ByteSlice, of message: ByteSlice, _ algorithm: SignatureAlgorithm) -> Bool {
            let half = Self.coordinateBytes
            guard supports(algorithm), signature.count == (isRSA ? Int(EVP_PKEY_get_size(key)) : 2 * half) else {
                return false
            }
            let encoded =
                isRSA
                ? signature.array
                : DER.sequence(DER.integer(signature.slice(0, half)) + DER.integer(signature.dropFirst(half)))
            guard let context = EVP_MD_CTX_new() else { fatalError("OpenSSL is out of memory") }
            defer {
                EVP_MD_CTX_free(context)
                ERR_clear_error()
            }
            var options: OpaquePointer?
            guard EVP_DigestVerifyInit(context, &options, EVP_sha256(), nil, key) == 1 else { return false }
            if algorithm == .ps256 {
                guard EVP_PKEY_CTX_set_rsa_padding(options, RSA_PKCS1_PSS_PADDING) == 1,
                    EVP_PKEY_CTX_set_rsa_pss_saltlen(options, Int32(Digest.sha256.size)) == 1
                else { return false }
            }
            return EVP_DigestVerify(context, encoded, encoded.count, message.array, message.count) == 1
        }
    }

    /// The parts of ASN.1's encoding (X.690) in which OpenSSL takes keys and ECDSA signatures.
    private enum DER {
        /// The identifier rsaEncryption, and no parameters (RFC 3279).
        static let rsaAlgorithm = element(6, [0x2a, 0x86, 0x48, 0x86, 0xf7, 0x0d, 1, 1, 1]) + element(5, [])
        /// The identifiers id-ecPublicKey and secp256r1 (RFC 5480).
        static let p256Algorithm =
            element(6, [0x2a, 0x86, 0x48, 0xce, 0x3d, 2, 1]) + element(6, [0x2a, 0x86, 0x48, 0xce, 0x3d, 3, 1, 7])

        /// `content` must be shorter than 64 KiB.
        static func element(_ tag: UInt8, _ content: [UInt8]) -> [UInt8] {
            let low = UInt8(truncatingIfNeeded: content.count)
            let length: [UInt8] =
                switch content.count {
                case ..<0x80: [low]
                case ..<0x100: [0x81, low]
                default: [0x82, UInt8(content.count >> 8), low]
                }
            return [tag] + length + content
        }

        static func sequence(_ content: [UInt8]) -> [UInt8] { element(0x30, content) }

        static func integer(_ unsigned: ByteSlice) -> [UInt8] {
            let digits = Array(unsigned.array.drop { $0 == 0 })
            let needsSign = digits.first.map { $0 >= 0x80 } ?? true
            return element(2, (needsSign ? [0] : []) + digits)
        }
    }
#endif
