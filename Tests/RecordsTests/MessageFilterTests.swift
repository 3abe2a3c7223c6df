import HoldfastBytes
import HoldfastRecords
import Testing

/// `cluster/tests/rocketmq/test_rocketmq_filters.py` compares SQL92 filters with SQLite.
struct MessageFilterTests {
    private func record(tag: String?) -> Record {
        let headers = tag.map { [RecordHeader(name: "TAGS", value: ByteSlice(utf8: $0))] }
        return Record(offset: 0, timestamp: 0, key: nil, value: nil, headers: headers ?? [])
    }

    @Test(arguments: [
        ("*", "a b a|b -"), ("", "a b a|b -"), (" || ", "a b a|b -"), ("a", "a"), (" a ||b|| ", "a b"), ("a|b", "a|b"),
    ])
    func tagExpressionsPassTheirTags(_ expression: String, _ expected: String) throws {
        let filter = try MessageFilter(.tags, expression)
        var cost = 0
        let passed = ["a", "b", "a|b", nil].filter { filter.matches(record(tag: $0), cost: &cost) }
        #expect(passed.map { $0 ?? "-" }.joined(separator: " ") == expected)
    }

    @Test(arguments: [(32_767, 786_000), (4_000_000, 0)])
    func theCostOfOneRecordIsCountedAndBounded(size: Int, least: Int) throws {
        let parts = Array(repeating: "TAGS CONTAINS 'ab'", count: 24) + Array(repeating: "TAGS<1", count: 350)
        let filter = try MessageFilter(.sql92, parts.joined(separator: " OR "))
        var cost = 0
        let passes = filter.matches(record(tag: String(repeating: "a", count: size)), cost: &cost)
        #expect(!passes && (least..<1_048_576).contains(cost))
    }
}
