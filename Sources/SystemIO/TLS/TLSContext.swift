import Glibc
import HoldfastCOpenSSL
import HoldfastCSystem

/// PEM files of a TLS server.
package struct TLSFiles: Hashable, Sendable {
    /// Server's certificate, followed by the intermediate certificates up to a known authority.
    package let certificate: String
    package let key: String
    /// File with the authorities that must have signed a client's certificate; nil if clients need no certificate.
    package let clientAuthorities: String?

    package init(certificate: String, key: String, clientAuthorities: String?) {
        self.certificate = certificate
        self.key = key
        self.clientAuthorities = clientAuthorities
    }
}

/// Reason why TLS cannot be set up: a file is unusable, or the port cannot be opened.
package struct TLSSetupError: Error, CustomStringConvertible {
    package let description: String

    /// Error for a file without usable `content`, such as a certificate. `setting` is the setting that names the file.
    init(_ setting: String, _ file: String, without content: String) {
        // Use the first reason in OpenSSL's error queue: it is the root cause.
        var reason: String?
        var code = ERR_get_error()
        while code != 0 {
            if let text = ERR_reason_error_string(code), reason == nil { reason = String(cString: text) }
            code = ERR_get_error()
        }
        let problem = Self.accessError(to: file)
            ?? "holds no usable \(content) in PEM format (OpenSSL: \(reason ?? "unknown reason"))"
        description = "\(setting): \(file) \(problem)"
    }

    init(_ setting: String, key: String, isNotOf certificate: String) {
        ERR_clear_error()
        description = "\(setting): \(key) is not the key of the certificate in \(certificate)"
    }

    init(_ setting: String, _ file: String, name: String, insteadOf expected: String) {
        description = "\(setting): \(file) has the common name '\(name)'; this node needs one with '\(expected)'"
    }

    init(description: String) { self.description = description }

    init(_ error: SystemError) { description = error.description }

    private static func accessError(to file: String) -> String? {
        var status = holdfast_file_status()
        let result = holdfast_status_at(file, &status)
        if result == -ENOENT { return "does not exist" }
        if result < 0 { return "cannot be read: \(systemErrorText(-result))" }
        if status.is_directory != 0 { return "is a directory" }
        return access(file, R_OK) == 0 ? nil : "cannot be read: \(systemErrorText(errno))"
    }
}

/// TLS settings of a server or client, for all its connections: version 1.2 or later, OpenSSL's default ciphers.
package final class TLSContext {
    let context: OpaquePointer

    init(_ method: OpaquePointer) {
        guard let context = SSL_CTX_new(method), holdfast_tls_configure(context) == 1 else {
            fatalError("OpenSSL offers no TLS 1.2")
        }
        self.context = context
    }

    /// Creates the settings of a client. Blocks while it reads the files, which are in PEM format.
    /// - Parameters:
    ///   - authorities: certificates of the authorities to trust; nil for those that the operating system trusts.
    ///   - certificate: the client's certificate, followed by the intermediate ones; nil to show none.
    ///   - key: key of `certificate`; nil if it is in the same file.
    ///   - verifiesServer: false accepts every certificate, so that an attacker can read and change all data.
    package convenience init(
        authorities: String?, certificate: String?, key: String?, verifiesServer: Bool
    ) throws(TLSSetupError) {
        self.init(TLS_client_method())
        if let certificate {
            let owner = key == nil ? "client certificate" : "client key"
            try loadCertificate(certificate, key: key ?? certificate, settings: ("client certificate", owner))
        }
        SSL_CTX_set_verify(context, verifiesServer ? SSL_VERIFY_PEER : SSL_VERIFY_NONE, nil)
        guard let authorities else {
            SSL_CTX_set_default_verify_paths(context)
            return
        }
        guard SSL_CTX_load_verify_locations(context, authorities, nil) == 1 else {
            throw TLSSetupError("trusted authorities", authorities, without: "certificate")
        }
    }

    /// Loads a certificate and its key. Errors mention the names in `settings`. The key is loaded first: otherwise
    /// OpenSSL would report a key that does not fit the certificate as unreadable.
    private func loadCertificate(
        _ certificate: String, key: String, settings: (certificate: String, key: String)
    ) throws(TLSSetupError) {
        guard SSL_CTX_use_PrivateKey_file(context, key, SSL_FILETYPE_PEM) == 1 else {
            throw TLSSetupError(settings.key, key, without: "private key")
        }
        guard SSL_CTX_use_certificate_chain_file(context, certificate) == 1 else {
            throw TLSSetupError(settings.certificate, certificate, without: "certificate")
        }
        guard SSL_CTX_check_private_key(context) == 1 else {
            throw TLSSetupError(settings.key, key: key, isNotOf: certificate)
        }
    }

    convenience init(_ files: TLSFiles) throws(TLSSetupError) {
        self.init(TLS_server_method())
        try loadCertificate(files.certificate, key: files.key, settings: ("tls-certificate", "tls-key"))
        guard let authorities = files.clientAuthorities else { return }
        guard SSL_CTX_load_verify_locations(context, authorities, nil) == 1,
            let names = SSL_load_client_CA_file(authorities)
        else { throw TLSSetupError("tls-client-ca", authorities, without: "certificate") }
        SSL_CTX_set_client_CA_list(context, names)
        SSL_CTX_set_verify(context, SSL_VERIFY_PEER | SSL_VERIFY_FAIL_IF_NO_PEER_CERT, nil)
        // Without this name, OpenSSL refuses to resume the session of a client that has shown a certificate.
        let name = Array("holdfast".utf8)
        SSL_CTX_set_session_id_context(context, name, UInt32(name.count))
    }

    /// Creates the settings for both ends of links between nodes. The certificate must have the common name `name`.
    convenience init(peer files: TLSFiles, name: String) throws(TLSSetupError) {
        self.init(TLS_method())
        try loadCertificate(files.certificate, key: files.key, settings: ("peer-tls-certificate", "peer-tls-key"))
        let found = Self.commonName(of: SSL_CTX_get0_certificate(context))
        if found != name {
            throw TLSSetupError("peer-tls-certificate", files.certificate, name: found, insteadOf: name)
        }
        let authorities = files.clientAuthorities ?? ""
        guard SSL_CTX_load_verify_locations(context, authorities, nil) == 1 else {
            throw TLSSetupError("peer-tls-ca", authorities, without: "certificate")
        }
        SSL_CTX_set_verify(context, SSL_VERIFY_PEER | SSL_VERIFY_FAIL_IF_NO_PEER_CERT, nil)
    }

    /// First common name (CN) in the subject of a certificate; empty if there is none.
    static func commonName(of certificate: OpaquePointer?) -> String {
        guard let certificate else { return "" }
        var text = [CChar](repeating: 0, count: 256)
        let length = X509_NAME_get_text_by_NID(X509_get_subject_name(certificate), NID_commonName, &text, 256)
        return text.withUnsafeBytes { String(decoding: $0.prefix(max(Int(length), 0)), as: UTF8.self) }
    }

    deinit { SSL_CTX_free(context) }
}
