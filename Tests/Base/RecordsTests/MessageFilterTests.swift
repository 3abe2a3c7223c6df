import HoldfastBytes
import HoldfastRecords
import HoldfastTestTiers
import Testing

/// `cluster/tests/rocketmq/test_rocketmq_filters.py` compares SQL92 filters with SQLite.
struct MessageFilterTests {
    private func record(tag: ByteString?) -> Record {
        let headers = tag.map { [RecordHeader(name: "TAGS", value: ByteSlice($0))] }
        return Record(offset: 0, timestamp: 0, key: nil, value: nil, headers: headers ?? [])
    }

    @Test(arguments: [
        ("*", "a b a|b -"), ("", "a b a|b -"), (" || ", "a b a|b -"), ("a", "a"), (" a ||b|| ", "a b"), ("a|b", "a|b"),
    ])
    func tagExpressionsPassTheirTags(_ expression: ByteString, _ expected: ByteString) throws {
        let filter = try MessageFilter(.tags, expression)
        var cost = 0
        let passed = ["a", "b", "a|b", nil].filter { filter.matches(record(tag: $0), cost: &cost) }
        #expect(passed.map { $0 ?? "-" }.joined(separator: " ") == expected)
    }

    @Test(.slow, arguments: [(32_767, 786_000), (4_000_000, 0)])
    func theCostOfOneRecordIsCountedAndBounded(size: Int, least: Int) throws {
        let parts = Array(repeating: "TAGS CONTAINS 'ab'", count: 24) + Array(repeating: "TAGS<1", count: 350)
        let filter = try MessageFilter(.sql92, ByteString(parts.joined(separator: " OR ")))
        var cost = 0
        let passes = filter.matches(record(tag: ByteString(String(repeating: "a", count: size))), cost: &cost)
        #expect(!passes && (least..<1_048_576).contains(cost))
    }

    @Test func tagsAreComparedByBytes() throws {
        var cost = 0
        let filter = try MessageFilter(.tags, "\u{e9} || \u{fffd}")
        let tags: [ByteString] = ["\u{e9}", "e\u{301}", ByteString([0xff])]
        let passes = tags.map { filter.matches(record(tag: $0), cost: &cost) }
        #expect(passes == [true, false, false])
    }

    /// Comparing a long header name as a `String` could stall the leader for minutes.
    @Test func namesOfStoredHeadersAreComparedByBytes() throws {
        // The Kelvin sign is a "K" in Unicode's normal form.
        let header = RecordHeader(name: "\u{212a}", value: ByteSlice(utf8: "a"))
        #expect(header != RecordHeader(name: "K", value: header.value))
        var cost = 0
        let stored = Record(offset: 0, timestamp: 0, key: nil, value: nil, headers: [header])
        let passes = try MessageFilter(.sql92, "K = 'a'").matches(stored, cost: &cost)
        #expect(!passes)
    }
}
