import Glibc
import HoldfastBytes
import HoldfastPorts
import Testing

@testable import HoldfastSystemIO

@Suite struct TLSTests {
    private let directory = TemporaryDirectory()

    /// Writes a file into the temporary directory, and returns its path.
    private func file(_ name: String, _ text: String) throws -> String {
        let disk = try SystemDisk(root: directory.path, exclusive: false)
        let file = try disk.open(name, .createNew)
        try disk.write(file, offset: 0, [ByteSlice(utf8: text + "\n")])
        disk.close(file)
        return directory.path + "/" + name
    }

    private func complaint(certificate: String, key: String, authorities: String? = nil) -> String {
        do throws(TLSSetupError) {
            _ = try TLSContext(TLSFiles(certificate: certificate, key: key, clientAuthorities: authorities))
            return "accepted"
        } catch {
            return error.description
        }
    }

    @Test func missingFilesAreNamedWithTheirSettings() throws {
        let (certificate, key) = (try file("certificate", Self.certificate), try file("key", Self.key))
        #expect(complaint(certificate: certificate, key: key, authorities: certificate) == "accepted")
        let missing = directory.path + "/missing"
        #expect(complaint(certificate: certificate, key: missing) == "tls-key: \(missing) does not exist")
        #expect(complaint(certificate: missing, key: key) == "tls-certificate: \(missing) does not exist")
        let said = complaint(certificate: certificate, key: key, authorities: missing)
        #expect(said == "tls-client-ca: \(missing) does not exist")
    }

    @Test func filesWithOtherContentAreNamedWithTheirSettings() throws {
        let (certificate, key) = (try file("certificate", Self.certificate), try file("key", Self.key))
        let (otherKey, text) = (try file("other", Self.otherKey), try file("text", "no PEM"))
        let directoryAsKey = complaint(certificate: certificate, key: directory.path)
        #expect(directoryAsKey == "tls-key: \(directory.path) is a directory")
        let textAsKey = complaint(certificate: certificate, key: text)
        #expect(textAsKey.hasPrefix("tls-key: \(text) contains no usable private key in PEM format"))
        let textAsCertificate = complaint(certificate: text, key: key)
        #expect(textAsCertificate.hasPrefix("tls-certificate: \(text) contains no usable certificate in PEM format"))
        let keyAsAuthority = complaint(certificate: certificate, key: key, authorities: key)
        #expect(keyAsAuthority.hasPrefix("tls-client-ca: \(key) contains no usable certificate in PEM format"))
        let wrongKey = complaint(certificate: certificate, key: otherKey)
        #expect(wrongKey == "tls-key: \(otherKey) is not the key of the certificate in \(certificate)")
    }

    /// Root may read every file, so this test gets a process of its own that can become another user.
    @Test func unreadableFilesAreNamed() async {
        await #expect(processExitsWith: .success) {
            if getuid() == 0 { try #require(setuid(65_534) == 0) }
            try TLSTests().useAnUnreadableKey()
        }
    }

    private func useAnUnreadableKey() throws {
        let (certificate, key) = (try file("certificate", Self.certificate), try file("key", Self.key))
        #expect(chmod(key, 0) == 0)
        let expected = "tls-key: \(key) cannot be read: Permission denied"
        #expect(complaint(certificate: certificate, key: key) == expected)
    }

    /// A Kafka client and browsers use the port without TLS.
    @Test(arguments: [
        "\0\0\0\u{e}\0\u{12}\0\u{3}\0\0\0\0\0\0\0\0\0\0", "GET / HTTP/1.1\r\n\r\n", "OPTIONS / HTTP/1.1\r\n\r\n",
    ])
    func aClientWithoutTLSIsNamed(_ sent: String) throws {
        let files = TLSFiles(
            certificate: try file("certificate", Self.certificate), key: try file("key", Self.key),
            clientAuthorities: nil)
        let context = try TLSContext(files)
        let loop = try EventLoop()
        let acceptor = try Acceptor(loop: loop, host: "127.0.0.1", port: 0)
        var reasons: [String?] = []
        acceptor.onAccept = { descriptor, _ in
            do {
                _ = try TLSHandshake(loop: loop, descriptor: descriptor, context: context) {
                    if case .failed(let reason) = $0 { reasons.append(reason) }
                }
            } catch {
                Issue.record("\(error)")
            }
        }
        defer { acceptor.close() }
        let client = try RawClient(port: acceptor.port)
        client.send(Array(sent.utf8), loop)
        #expect(turn(loop) { !reasons.isEmpty })
        #expect(reasons == ["a client without TLS connected to the TLS port"])
    }

    // Made for these tests only.

    private static let certificate = """
        -----BEGIN CERTIFICATE-----
        MIIBdjCCARugAwIBAgIUCpBVXVsEoQN2SANuWTZ1K697siswCgYIKoZIzj0EAwIw
        DzENMAsGA1UEAwwEdGVzdDAgFw0yNjEyMjIxOTI1NDhaGA8yMTI2MTEyODE5MjU0
        OFowDzENMAsGA1UEAwwEdGVzdDBZMBMGByqGSM49AgEGCCqGSM49AwEHA0IABHci
        2ETgupamjukuspWfFYpp9Q4RgYILIJQj0eJQVXA60ilF+YzBv7GbI/EyE2DjMQ89
        hX8XvYnTQsvJQNp75YOjUzBRMB0GA1UdDgQWBBSqTWJrb3b8so12JFoEKmOlDuT0
        izAfBgNVHSMEGDAWgBSqTWJrb3b8so12JFoEKmOlDuT0izAPBgNVHRMBAf8EBTAD
        AQH/MAoGCCqGSM49BAMCA0kAMEYCIQCwCzFa50ERvLCAzYdhmb6YLXvN79blMT3I
        t8AvMm8VUAIhAL6RY1xyIMmZOrjSAWCtlPgz/sD89X+H7qHkAffNFShl
        -----END CERTIFICATE-----
        """

    private static let key = """
        -----BEGIN PRIVATE KEY-----
        MIGHAgEAMBMGByqGSM49AgEGCCqGSM49AwEHBG0wawIBAQQg+UC2v53kMhAkJ+5B
        y7thIjr358fPs5b4vSGqQiUdH8ChRANCAAR3IthE4LqWpo7pLrKVnxWKafUOEYGC
        CyCUI9HiUFVwOtIpRfmMwb+xmyPxMhNg4zEPPYV/F72J00LLyUDae+WD
        -----END PRIVATE KEY-----
        """

    private static let otherKey = """
        -----BEGIN PRIVATE KEY-----
        MIGHAgEAMBMGByqGSM49AgEGCCqGSM49AwEHBG0wawIBAQQg3b9+J+28R15bCdiz
        1yLvIiXnwRmjppHjeTRqrASXWcGhRANCAASA66pqKCzxARknPXiO1eHhszqUf/Fw
        Nn/UmCMN9HJeeJpUO8o5TWuweodIYpHlnW1EHyt0oAP/6VsyMv3JrM0f
        -----END PRIVATE KEY-----
        """
}
