import HoldfastBytes
import HoldfastRecords

extension FuzzTarget {
    /// Input: an expression, and then the values of the properties `TAGS`, `a` and `b`, each after a zero byte.
    static let messageFilter = FuzzTarget(
        "message-filter", "filters by tag and by SQL92: their cost is bounded, and negation is consistent",
        seeds: {
            [
                "x || y\0x", "TAGS IN ('x', 'it''s') AND NOT (a BETWEEN -1 AND 2.5e1 OR b IS NULL)\0x\030\0",
                "a CONTAINS 'aab' and a not startswith 'b' /* c */ or b ENDSWITH '' -- d\0\0aaab\0b",
                "a >= b OR a <> 7L OR b = TRUE OR KEYS = a OR FALSE\0\07\0true",
            ].map { ByteSlice(utf8: $0) }
        },
        run: { input in
            let parts = input.array.split(separator: 0, maxSplits: 3, omittingEmptySubsequences: false)
            let text = String(decoding: parts[0], as: UTF8.self)
            let headers = zip(["TAGS", "a", "b"], parts[1...]).map { RecordHeader(name: $0, value: ByteSlice($1)) }
            let record = Record(offset: 0, timestamp: 0, key: input, value: nil, headers: headers)
            var cost = 0
            _ = accepted { try MessageFilter(.tags, ByteString(text)) }?.matches(record, cost: &cost)
            guard let filter = accepted({ try MessageFilter(.sql92, ByteString(text)) }) else { return }
            let passes = filter.matches(record, cost: &cost)
            require(cost < 1 << 20, "one record costs less than 1 MiB")
            guard passes, let negation = accepted({ try MessageFilter(.sql92, "NOT (\(text)\n)") }) else { return }
            require(!negation.matches(record, cost: &cost), "no record passes both a filter and its negation")
        })
}
