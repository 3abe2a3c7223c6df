import HoldfastBytes
import HoldfastDigests
import HoldfastKafkaWire
import HoldfastSystemIO

/// Manages the users that log in with a password (SCRAM or PLAIN).
extension HoldfastAdmin {
    /// Number of PBKDF2 iterations for the password hash. Brokers accept 4096 to 16384.
    private static let iterations: UInt32 = 8192
    /// SCRAM-SHA-256 and SCRAM-SHA-512, with Kafka's codes (KIP-554).
    private static let mechanisms: [(number: Int8, digest: Digest)] = [(1, .sha256), (2, .sha512)]

    public func listUsers() throws(HoldfastError) -> [String] { try describeUsers().map(\.user) }

    private func describeUsers() throws(HoldfastError) -> [DescribeUserScramCredentialsResponse.Result] {
        try withController("listing the users") { () throws(RequestError) in
            let response = try self.cluster.exchange(
                DescribeUserScramCredentialsRequest(users: nil), DescribeUserScramCredentialsResponse.self, .controller)
            if response.errorCode.isError {
                throw ClusterClient.failure(response.errorCode, "the users", response.errorMessage)
            }
            return response.results
        }
    }

    /// Creates a user, or changes the user's password. Only salted hashes are sent, never the password itself.
    public func setPassword(of user: String, to password: String) throws(HoldfastError) {
        let random = SystemEntropy()
        let upsertions = Self.mechanisms.map { mechanism in
            var salt = ByteWriter(capacity: 24)
            for _ in 0..<3 { salt.uint64(random.next()) }
            let salted = salt.finish()
            return AlterUserScramCredentialsRequest.Upsertion(
                name: user, mechanism: mechanism.number, iterations: Int32(Self.iterations), salt: salted,
                saltedPassword: mechanism.digest.pbkdf2(
                    ByteSlice(utf8: password), salt: salted, iterations: Self.iterations))
        }
        try alterUser("setting a password", .init(deletions: [], upsertions: upsertions))
    }

    /// Deletes a user. Open connections stay open. Throws `refused` (RESOURCE_NOT_FOUND) if there is no such user.
    public func deleteUser(_ user: String) throws(HoldfastError) {
        // Delete only the SCRAM mechanisms that the user has: deleting a missing one would fail the request.
        let known = try describeUsers().first { $0.user == user }?.credentialInfos.map(\.mechanism)
        let deletions = (known ?? Self.mechanisms.map(\.number)).map {
            AlterUserScramCredentialsRequest.Deletion(name: user, mechanism: $0)
        }
        try alterUser("deleting a user", .init(deletions: deletions, upsertions: []))
    }

    private func alterUser(_ what: String, _ request: AlterUserScramCredentialsRequest) throws(HoldfastError) {
        var mayHaveExecuted = false
        try cluster.retrying(what) { attempt throws(RequestError) in
            let response = try self.sendToController(
                request, AlterUserScramCredentialsResponse.self, attempt, &mayHaveExecuted)
            guard let result = response.results.first else { throw .failed(.malformed("no outcome for the user")) }
            if result.errorCode == .resourceNotFound, mayHaveExecuted { return }
            try Self.check(result.errorCode, "the user", result.errorMessage, &mayHaveExecuted)
        }
    }
}
