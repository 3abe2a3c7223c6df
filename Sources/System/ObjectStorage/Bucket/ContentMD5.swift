import HoldfastBytes
import HoldfastCOpenSSL
import HoldfastDigests
import HoldfastPorts

/// Value of the header Content-MD5 for a body. With it, the store refuses bytes that have changed on their way.
func contentMD5(of pieces: [ByteSlice]) throws(ObjectStoreError) -> String {
    // "-fips" finds MD5 also on a system that prefers certified algorithms.
    let algorithm = EVP_MD_fetch(nil, "MD5", "-fips")
    let context = EVP_MD_CTX_new()
    defer {
        EVP_MD_CTX_free(context)
        EVP_MD_free(algorithm)
    }
    var result = [UInt8](repeating: 0, count: 16)
    guard algorithm != nil, context != nil, EVP_DigestInit_ex(context, algorithm, nil) == 1,
        pieces.allSatisfy({ $0.withUnsafeBytes { EVP_DigestUpdate(context, $0.baseAddress, $0.count) == 1 } }),
        EVP_DigestFinal_ex(context, &result, nil) == 1
    else { throw ObjectStoreError(.refused, "OpenSSL has no MD5; load its default provider in openssl.cnf") }
    return Base64.encode(ByteSlice(result))
}
