import Glibc
import HoldfastBytes
import HoldfastPorts
import HoldfastSystemIO

/// Checked settings of a bucket. Nodes and commands have the same ones.
package struct BucketSettings: Sendable, CustomStringConvertible {
    /// Returns the value of an environment variable; nil if it is missing or empty.
    package typealias Variables = @Sendable (String) -> String?

    /// The settings beside the URL. The default of each depends on others, or on the environment.
    package static let options: [(name: String, placeholder: String, help: String)] = [
        ("object-store-endpoint", "URL", "address of the S3 server, such as https://s3.example.com (default: AWS)"),
        ("object-store-region", "NAME", "region of the bucket (default: AWS_REGION, or us-east-1)"),
        ("object-store-path-style", "true|false", "use path-style URLs (default: true with a custom endpoint)"),
        ("object-store-ca-file", "FILE", "CAs for the S3 server, PEM (default: the system's trust store)"),
        ("object-store-key-file", "FILE", "credentials in ~/.aws/credentials format (default: the AWS_ variables)"),
        ("object-store-encryption", "AES256|aws:kms", "server-side encryption for each object"),
    ]

    package static let processVariables: Variables = { name in
        getenv(name).map { String(cString: $0) }.flatMap { $0.isEmpty ? nil : $0 }
    }

    let bucket: String
    /// Beginning of all keys. It is empty, or ends with a slash.
    let prefix: String
    let region: String
    /// Scheme, host and port of the requests.
    let origin: String
    let usesPathStyle: Bool
    let authorityFile: String?
    let keyFile: String?
    let encryption: String?
    let variables: Variables

    package static func isURL(_ location: String) -> Bool { location.hasPrefix("s3://") }

    /// `values` has the `options` that are given. An error repeats no URL, because that may contain a password.
    package init(
        url: String, values: [String: String], variables: @escaping Variables = processVariables
    ) throws(ObjectStoreError) {
        func check(_ isValid: Bool, _ text: String) throws(ObjectStoreError) {
            if !isValid { throw ObjectStoreError(.refused, text) }
        }
        let parts = ByteString(url).dropFirst("s3://".utf8.count).split(separator: "/").map(\.description)
        try check(
            Self.isURL(url) && !parts.isEmpty && parts.allSatisfy { $0.isPlain(or: "-._=") && $0 != "." && $0 != ".." },
            "object-store must be s3://BUCKET/PREFIX, with only letters, digits and - . _ = in each part")
        bucket = parts[0]
        prefix = parts.dropFirst().map { $0 + "/" }.joined()
        region =
            values["object-store-region"] ?? variables("AWS_REGION") ?? variables("AWS_DEFAULT_REGION") ?? "us-east-1"
        try check(region.isPlain(or: "-_"), "object-store-region '\(region)' is not a region, such as eu-west-1")
        let given = values["object-store-endpoint"]
        guard let (scheme, host) = Self.origin(of: given ?? "https://" + Self.awsHost("s3", region)) else {
            throw ObjectStoreError(.refused, "object-store-endpoint must be https://HOST[:PORT] or http://HOST[:PORT]")
        }
        // The certificates of AWS do not cover a bucket with a dot in its name.
        let style = values["object-store-path-style"] ?? "\(given != nil || !bucket.isPlain(or: "-"))"
        try check(style == "true" || style == "false", "object-store-path-style '\(style)' is neither true nor false")
        usesPathStyle = style == "true"
        origin = scheme + (usesPathStyle ? "" : bucket + ".") + host
        authorityFile = values["object-store-ca-file"]
        keyFile = values["object-store-key-file"]
        encryption = values["object-store-encryption"]
        try check(
            [nil, "AES256", "aws:kms"].contains(encryption), "object-store-encryption is neither AES256 nor aws:kms")
        // libcurl reads these. The static program cannot convert a host name that is not ASCII.
        for name in ["http_proxy", "https_proxy", "HTTPS_PROXY", "all_proxy", "ALL_PROXY"] {
            let host = ByteString(variables(name) ?? "").split(separator: "@").last?.description
            try check(host?.isPlain(or: "-._:/[]") ?? true, "the host in the variable \(name) must be plain ASCII")
        }
        self.variables = variables
    }

    package var description: String { String("s3://\(bucket)/\(prefix)".dropLast()) }

    static func awsHost(_ service: String, _ region: String) -> String {
        "\(service).\(region).amazonaws.com" + (region.hasPrefix("cn-") ? ".cn" : "")
    }

    /// Scheme and host of a URL without a path and without a user; nil for any other text.
    static func origin(of url: String) -> (scheme: String, host: String)? {
        guard let scheme = ["https://", "http://"].first(where: { url.hasPrefix($0) }) else { return nil }
        let host = String(url.dropFirst(scheme.count).dropLast(url.hasSuffix("/") ? 1 : 0))
        return host.isPlain(or: "-._:[]") ? (scheme, host) : nil
    }
}

extension String {
    /// Whether the text is not empty, and has only ASCII letters, digits and `marks`.
    func isPlain(or marks: ByteString) -> Bool {
        !isEmpty && ByteString(self).percentEncoded(keeping: marks).count == utf8.count
    }

    /// The text as a value in a query or a form, escaped as SigV4 demands.
    var queryEncoded: String { ByteString(self).percentEncoded(keeping: "-._~").description }
}
