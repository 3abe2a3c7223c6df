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
            if earlier != field.value { throw field.invalid(expected: "one value, but it is given with two") }
        }
        return result
    }
}
