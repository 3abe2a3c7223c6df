import HoldfastBytes

/// Reason why a request frame cannot be decoded.
package enum KafkaRequestError: Error, Equatable, Sendable {
    /// The header is invalid, so no response is possible. The client may not speak Kafka's protocol at all.
    case malformedHeader(DecodeError)
    /// The API is unknown. No response is possible, because its layout is unknown, too.
    case unknownApi(key: Int16, version: Int16, correlationId: Int32)
    /// The API is known, but the broker does not serve this version. Only ApiVersions gets a response
    /// (`ApiVersionsResponse.unsupportedVersion`): for other APIs, the layout of the response is unknown.
    case unsupportedVersion(KafkaRequestHeader)
    /// The header is valid, but the body does not have the layout of its version.
    case malformedBody(KafkaRequestHeader, DecodeError)
    /// A list exceeds `ApiKey.listLimits`. The body ends at that limit, so it is only good for an error response.
    indirect case tooManyItems(KafkaRequestHeader, KafkaRequest.Body)
}

extension KafkaRequestError: CustomStringConvertible {
    package var description: String {
        switch self {
        case .malformedHeader(let error): "malformed request header; this may not be a Kafka client: \(error)"
        case .unknownApi(let key, let version, _): "unknown API key \(key) (version \(version))"
        case .unsupportedVersion(let header): "\(header.apiKey) version \(header.apiVersion) is not supported"
        case .tooManyItems(let header, _): "the \(header.apiKey) request has too many items"
        case .malformedBody(let header, let error):
            "malformed \(header.apiKey) request, version \(header.apiVersion): \(error)"
        }
    }
}
