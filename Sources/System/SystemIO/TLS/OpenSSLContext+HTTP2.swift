import HoldfastCOpenSSL

extension OpenSSLContext {
    /// Gives a server a new key and a self-signed certificate. Both exist only in memory.
    func makeCertificate() throws(TLSSetupError) {
        let generator = EVP_PKEY_CTX_new_id(EVP_PKEY_EC, nil)
        let certificate = X509_new()
        var key: OpaquePointer?
        defer {
            EVP_PKEY_CTX_free(generator)
            X509_free(certificate)
            EVP_PKEY_free(key)
        }
        guard certificate != nil, EVP_PKEY_keygen_init(generator) == 1,
            EVP_PKEY_CTX_set_group_name(generator, "P-256") == 1, EVP_PKEY_keygen(generator, &key) == 1,
            let name = X509_get_subject_name(certificate),
            X509_NAME_add_entry_by_txt(name, "CN", V_ASN1_UTF8STRING, "holdfast", -1, -1, 0) == 1,
            X509_set_issuer_name(certificate, name) == 1, X509_set_version(certificate, Int(X509_VERSION_3)) == 1,
            ASN1_INTEGER_set(X509_get_serialNumber(certificate), 1) == 1,
            X509_time_adj_ex(X509_getm_notBefore(certificate), -1, 0, nil) != nil,
            X509_time_adj_ex(X509_getm_notAfter(certificate), 3650, 0, nil) != nil,
            X509_set_pubkey(certificate, key) == 1, X509_sign(certificate, key, EVP_sha256()) > 0,
            SSL_CTX_use_certificate(context, certificate) == 1, SSL_CTX_use_PrivateKey(context, key) == 1
        else {
            throw TLSSetupError(description: "OpenSSL cannot create a certificate: set tls-certificate and tls-key")
        }
    }

    /// Chooses `h2` if the client offers it by ALPN (RFC 7301). Other clients get no choice, and may go on.
    func offerHTTP2() {
        SSL_CTX_set_alpn_select_cb(
            context,
            { _, chosen, size, list, count, _ in
                var names = UnsafeBufferPointer(start: list, count: Int(count))[...]
                while let length = names.popFirst() {
                    if names.prefix(Int(length)).elementsEqual("h2".utf8) {
                        chosen?.pointee = list?.advanced(by: names.startIndex)
                        size?.pointee = 2
                        return SSL_TLSEXT_ERR_OK
                    }
                    names = names.dropFirst(Int(length))
                }
                return SSL_TLSEXT_ERR_NOACK
            }, nil)
    }
}
