import Glibc
import HoldfastBytes
import HoldfastCOpenSSL

/// Time in which the certificates of one file are valid. All times are milliseconds since 1970.
package struct CertificateValidity: Sendable {
    private static let longestWarning = Int64(30).converted(from: .days, to: .milliseconds)

    package let setting: String
    package let file: String
    package let start: Int64
    package let end: Int64

    init(_ certificate: OpaquePointer?, setting: String, file: String) {
        func milliseconds(_ time: UnsafePointer<ASN1_TIME>?) -> Int64 {
            var date = tm()
            guard ASN1_TIME_to_tm(time, &date) == 1 else { return 0 }
            return Int64(timegm(&date)).converted(from: .seconds, to: .milliseconds)
        }
        self.setting = setting
        self.file = file
        start = milliseconds(X509_get0_notBefore(certificate))
        end = milliseconds(X509_get0_notAfter(certificate))
    }

    /// Validity of each certificate in a PEM file. Blocking.
    static func all(in file: String, setting: String) -> [CertificateValidity] {
        defer { ERR_clear_error() }
        var details = stat()
        guard stat(file, &details) == 0, details.st_mode & S_IFMT == S_IFREG, let input = BIO_new_file(file, "r")
        else { return [] }
        defer { BIO_free(input) }
        var found: [CertificateValidity] = []
        while let certificate = PEM_read_bio_X509_AUX(input, nil, nil, nil) {
            found.append(CertificateValidity(certificate, setting: setting, file: file))
            X509_free(certificate)
        }
        return found
    }

    package func isValid(at now: Int64) -> Bool { start <= now && now < end }

    /// Sentence for the operator; nil if all is well. The warning begins 30 days before the end. A short-lived
    /// certificate gets it in the last fifth of its life, because tools renew it when a third is left.
    package func warning(at now: Int64) -> String? {
        let name = "\(setting) \(file)"
        if now >= end { return "\(name) expired at \(CalendarTime.iso(end))" }
        if now < start { return "\(name) is not valid before \(CalendarTime.iso(start))" }
        let isNear = end - now < min(Self.longestWarning, (end - start) / 5)
        return isNear ? "\(name) expires at \(CalendarTime.iso(end))" : nil
    }
}
