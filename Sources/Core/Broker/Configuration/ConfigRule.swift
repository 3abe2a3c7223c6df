import HoldfastBytes

package enum ConfigRule: Hashable, Sendable {
    case boolean
    case integer(ClosedRange<Int64>)
    case oneOf([ByteString])
    /// The one value that Holdfast can honour. `reason` completes a sentence that ends with "because".
    case only(ByteString, reason: String)
    /// A comma-separated list of some of these values. It may be empty.
    case listOf([ByteString])
    /// A decimal fraction from 0 to 1. It is stored as text, to avoid floating-point numbers in the log.
    case ratio
    /// A Kafka version, such as "2.8" or "3.0-IV1".
    case version
    /// A comma-separated list of PARTITION:BROKER, or "*" for all replicas, or an empty text.
    case replicas
    /// A text of at most 255 bytes without control characters.
    case shortText
    /// A list of 1 to 64 times such as "10s 5m 2h", each of at most 12 hours.
    case delays
    /// "earliest", "latest", or "by_duration:" with a duration of ISO 8601 (KIP-1106).
    case offsetReset

    /// Description of the accepted values for users. It completes a sentence that ends with "expected".
    package var expected: String {
        switch self {
        case .boolean: "true or false"
        case .integer(let range): "an integer from \(range.lowerBound) to \(range.upperBound)"
        case .oneOf(let values): "one of " + values.joined(separator: ", ").description
        case .only(let value, let reason): "\(value), because \(reason)"
        case .listOf(let values): "a comma-separated list of " + values.joined(separator: ", ").description
        case .ratio: "a number from 0 to 1"
        case .version: "a version such as 3.0 or 3.0-IV1"
        case .shortText: "a string of at most 255 bytes without control characters"
        case .delays: "1 to 64 times of at most 12 hours, such as '500ms 10s 5m 2h'"
        case .offsetReset: "earliest, latest, or a duration such as by_duration:P1DT12H"
        case .replicas: "* or a comma-separated list of PARTITION:BROKER"
        }
    }

    func accepts(_ value: ByteString) -> Bool {
        // Longer values do not fit into old versions of Kafka's protocol.
        guard value.count <= Int(Int16.max) else { return false }
        return switch self {
        case .boolean: value == "true" || value == "false"
        case .integer(let range): Int64(value).map(range.contains) ?? false
        case .oneOf(let values): values.contains(value)
        case .only(let allowed, _): value == allowed
        case .listOf(let values):
            value.isEmpty
                || value.split(separator: ",", omittingEmptySubsequences: false).allSatisfy {
                    values.contains(ByteString($0.drop { $0 == UInt8(ascii: " ") }))
                }
        case .ratio: Self.isRatio(value.bytes)
        case .version: Self.isVersion(value)
        case .shortText: value.count <= 255 && value.allSatisfy { $0 >= UInt8(ascii: " ") }
        case .delays: SubscriptionSettings.delays(value) != nil
        case .offsetReset: SubscriptionStart(value) != nil
        case .replicas: value.isEmpty || value == "*" || Self.isListOfReplicas(value)
        }
    }

    private static func isVersion(_ value: ByteString) -> Bool {
        let parts = value.split(separator: "-", maxSplits: 1, omittingEmptySubsequences: false)
        let isNumbered = parts[0].split(separator: ".", omittingEmptySubsequences: false).allSatisfy { isNumber($0) }
        return isNumbered && (parts.count == 1 || parts[1].hasPrefix("IV") && isNumber(parts[1].dropFirst(2)))
    }

    private static func isNumber(_ text: ByteString) -> Bool {
        !text.isEmpty && text.allSatisfy { (UInt8(ascii: "0")...UInt8(ascii: "9")).contains($0) }
    }

    private static func isListOfReplicas(_ value: ByteString) -> Bool {
        value.split(separator: ",", omittingEmptySubsequences: false).allSatisfy { replica in
            let numbers = replica.split(separator: ":", omittingEmptySubsequences: false)
            return numbers.count == 2 && numbers.allSatisfy { isNumber($0) }
        }
    }

    private static func isRatio(_ digits: [UInt8]) -> Bool {
        guard let first = digits.first, first == UInt8(ascii: "0") || first == UInt8(ascii: "1") else { return false }
        if digits.count == 1 { return true }
        let highest = first == UInt8(ascii: "1") ? UInt8(ascii: "0") : UInt8(ascii: "9")
        return digits[1] == UInt8(ascii: ".") && digits.count > 2
            && digits[2...].allSatisfy { $0 >= UInt8(ascii: "0") && $0 <= highest }
    }
}
