import HoldfastBytes
import HoldfastRecords

extension FieldTable {
    /// Returns a client's arguments with each name only once. Throws if a name has two different values: otherwise one
    /// value could be validated, and the other value used.
    package func withoutDuplicates() throws(InvalidArgumentError) -> FieldTable {
        var known: [ByteString: FieldValue] = [:]
        var result = FieldTable()
        for field in fields {
            guard let earlier = known.updateValue(field.value, forKey: field.name) else {
                result.fields.append(field)
                continue
            }
            if earlier != field.value { throw field.invalid(expected: "one value, but two were given") }
        }
        return result
    }

    /// The first argument of a queue that should protect or select messages, but would have no effect.
    package var ineffectiveArgument: InvalidArgumentError? {
        for field in fields {
            switch field.name {
            case "x-message-deduplication" where field.value != .bool(false):
                return field.invalid(expected: "x-dedup-window-ms and x-dedup-id instead")
            case "x-min-insync-replicas":
                return field.invalid(expected: "the policy key min-insync-replicas instead")
            case "x-delayed-retry-type" where field.value != .text("disabled"):
                return field.invalid(expected: "disabled; delay retries with a dead-letter queue with x-message-ttl")
            case "x-stream-filter", "x-stream-match-unfiltered":
                return field.invalid(expected: "it as an argument of a consumer, not of a queue")
            default: continue
            }
        }
        return nil
    }
}
