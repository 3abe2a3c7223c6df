import HoldfastBytes
import HoldfastDigests
import HoldfastKafkaWire
import HoldfastLockstep
import Testing

@testable import HoldfastClient

@Suite(.lockstep) struct AuthenticationTests {
    private let nonce = "rOprNGfwEbeRWgbNEkqO"
    private let challenge = "r=rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0,s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4096"

    /// Example from RFC 7677, section 3.
    @Test func theMessagesEqualTheExampleOfTheStandard() throws {
        var proof = ScramClient(.sha256, user: "user", password: "pencil", nonce: nonce)
        #expect(proof.firstMessage.text == "n,,n=user,r=rOprNGfwEbeRWgbNEkqO")
        let answer = try proof.finalMessage(for: ByteSlice(utf8: challenge))
        #expect(
            answer.text == "c=biws,r=rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0,"
                + "p=dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ=")
        try proof.verify(ByteSlice(utf8: "v=6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4="))
        for wrong in ["v=7rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4=", "v=", "", "e=other-error"] {
            #expect(throws: ScramClient.ScramError.self) { try proof.verify(ByteSlice(utf8: wrong)) }
        }
    }

    @Test func commasAndEqualsSignsInNamesAreEscaped() {
        let proof = ScramClient(.sha512, user: "a,b=c", password: "", nonce: "n")
        #expect(proof.firstMessage.text == "n,,n=a=2Cb=3Dc,r=n")
    }

    /// A broker must not replay another login, weaken the proof or keep the client busy.
    @Test(arguments: [
        "r=another,s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4096", "r=rOprNGfwEbeRWgbNEkqO,s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4096",
        "r=rOprNGfwEbeRWgbNEkqOx,s=W22ZaJ0SNY7soEsUEjb6gQ==,i=1",
        "r=rOprNGfwEbeRWgbNEkqOx,s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4000000000", "r=rOprNGfwEbeRWgbNEkqOx,s=!,i=4096", "",
    ])
    func aBadChallengeIsRefused(_ challenge: String) {
        var proof = ScramClient(.sha256, user: "user", password: "pencil", nonce: nonce)
        #expect(throws: ScramClient.ScramError.self) { try proof.finalMessage(for: ByteSlice(utf8: challenge)) }
    }

    // MARK: With a cluster

    private func topics(
        _ cluster: FakeCluster, password: String?, mechanism: SASLCredentials.Mechanism = .plain
    ) async throws -> [String] {
        let credentials = password.map { text in
            SASLCredentials(user: text == "secret" ? "alice" : "bob", mechanism: mechanism) { text }
        }
        return try await FakeNetwork(cluster).client { $0.credentials = credentials }.admin.listTopics().map(\.name)
    }

    @Test func aClientWithTheRightPasswordIsServed() async throws {
        let cluster = FakeCluster()
        cluster.password = "secret"
        #expect(try await topics(cluster, password: "secret") == ["t"])
    }

    /// A second attempt and the other brokers would give the same answer.
    @Test func aWrongPasswordIsTriedOnce() async throws {
        let cluster = FakeCluster()
        cluster.password = "secret"
        let error = await #expect(throws: HoldfastError.self) { try await topics(cluster, password: "wrong") }
        let detail = try #require(error?.code == .authenticationFailed ? error : nil).description
        #expect(detail.contains("bob") && detail.contains("node") && !detail.contains("wrong"))
        #expect(cluster.requests.count { $0 == .saslAuthenticate } == 1)
    }

    @Test func theErrorNamesTheMechanismsOfTheBroker() async throws {
        let cluster = FakeCluster()
        cluster.password = "secret"
        let error = await #expect(throws: HoldfastError.self) {
            try await topics(cluster, password: "secret", mechanism: .scramSHA256)
        }
        #expect(error?.description.contains("SCRAM-SHA-256, only PLAIN") == true)
    }

    /// Brokers close the connection at a request before the login.
    @Test func theErrorSaysThatCredentialsMayBeMissing() async throws {
        let cluster = FakeCluster()
        cluster.password = "secret"
        let error = await #expect(throws: HoldfastError.self) { try await topics(cluster, password: nil) }
        let reason = try #require(error?.code == .unreachable ? error : nil).description
        #expect(reason.contains("may require authentication"))
        #expect(cluster.now.sinceStart < .seconds(8))
    }
}
