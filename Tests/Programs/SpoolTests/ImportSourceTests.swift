import HoldfastBytes
import HoldfastCompression
import HoldfastKafkaImport
import HoldfastKafkaWire
import HoldfastRecords
import Testing

/// Old message formats, the settings of other products, and the names in a selection.
@Suite struct ImportSourceTests {
    private func message(_ offset: Int64, _ value: ByteSlice?, format: Int8, attributes: UInt8 = 0) -> ByteSlice {
        var body = ByteWriter()
        body.int8(format)
        body.uint8(attributes)
        if format == 1 { body.int64(1000 + offset) }
        body.int32(-1)
        body.int32(Int32(value?.count ?? -1))
        body.bytes(value ?? .empty)
        let bytes = body.finish()
        var writer = ByteWriter()
        writer.int64(offset)
        writer.int32(Int32(bytes.count + 4))
        writer.uint32(Zlib.crc32(bytes))
        writer.bytes(bytes)
        return writer.finish()
    }

    private func joined(_ parts: [ByteSlice]) -> ByteSlice { ByteSlice(parts.flatMap(\.array)) }

    private func records(_ fetched: ByteSlice, from offset: Int64) throws -> [Record] {
        var rest = try LegacyMessages.upgrade(fetched, from: offset)
        var records: [Record] = []
        while !rest.isEmpty {
            let header = try RecordBatch.validateImported(rest)
            var iterator = RecordIterator(header: header, body: try Compression.records(of: rest, header))
            while let record = try iterator.next() { records.append(record) }
            rest = rest.dropFirst(header.totalLength)
        }
        return records
    }

    @Test(arguments: [0, 1] as [Int8], [CompressionCodec.gzip, .snappy, .lz4])
    func oldMessagesKeepTheirOffsetsAndValues(format: Int8, codec: CompressionCodec) throws {
        // Compaction has removed offset 22. In format 1, a wrapper counts from 0.
        let inner = [20, 21, 23].map { message($0 - (format == 1 ? 20 : 0), ByteSlice(utf8: "\($0)"), format: format) }
        let compressed = try Compression.compress(joined(inner), codec)
        if format == 0, codec == .lz4 { compressed.patch(UInt8(0x1a), at: 6) }
        var recent = RecordBatchBuilder()
        recent.append(key: nil, value: ByteSlice(utf8: "25"), timestamp: 5)
        let batch = recent.finish()
        RecordBatch.assign(baseOffset: 25, in: batch)
        let fetched = joined([
            message(23, compressed, format: format, attributes: codec.rawValue), message(24, nil, format: format),
            batch,
            message(26, nil, format: format).slice(0, 20),
        ])
        let found = try records(fetched, from: 21)
        #expect(found.map(\.offset) == [21, 23, 24, 25] && found.map(\.value?.text) == ["21", "23", nil, "25"])
        #expect(found.map(\.timestamp) == (format == 0 ? [-1, -1, -1, 5] : [1001, 1003, 1024, 5]))
    }

    @Test func theLogAppendTimeOfAWrapperCounts() throws {
        let inner = try Compression.compress(joined([0, 1].map { message($0, nil, format: 1) }), .gzip)
        let fetched = message(8, inner, format: 1, attributes: CompressionCodec.gzip.rawValue | 8)
        #expect(try records(fetched, from: 0).map(\.timestamp) == [1008, 1008])
    }

    @Test func aDamagedMessageEndsTheRecords() throws {
        let (good, bad) = (message(0, nil, format: 1), message(1, ByteSlice(utf8: "v"), format: 1))
        bad.patch(UInt8(0), at: bad.count - 1)
        #expect(try records(joined([good, bad, good]), from: 0).count == 1)
        #expect(throws: (any Error).self) { try records(bad, from: 1) }
    }

    private static let unlimited: ByteString = "\(Int64.max)"

    @Test(
        arguments: [
            (["delete.retention.ms": "-1", "cleanup.policy": "compact"], "delete.retention.ms", unlimited),
            (["cleanup.policy": "compact"], "delete.retention.ms", unlimited),
            (["delete.retention.ms": "-1", "cleanup.policy": "delete"], "delete.retention.ms", nil),
            (["cleanup.policy": "Compact, Delete"], "cleanup.policy", "compact,delete"),
            (["cleanup.policy": "none"], "cleanup.policy", ""), (["segment.ms": "-1"], "segment.ms", unlimited),
            (["retention.bytes": "18446744073709551615"], "retention.bytes", "-1"), ([:], "retention.ms", "-1"),
            ([:], "message.timestamp.after.max.ms", unlimited),
            (["message.timestamp.difference.max.ms": "5"], "message.timestamp.before.max.ms", "5"),
            (
                ["message.timestamp.difference.max.ms": "5", "message.timestamp.after.max.ms": "9"],
                "message.timestamp.after.max.ms", "9"
            ),
        ] as [([ByteString: ByteString], ByteString, ByteString?)])
    func settingsKeepTheirMeaning(reported: [ByteString: ByteString], name: ByteString, expected: ByteString?) {
        let configs = reported.map { setting in
            DescribeConfigsResponse.Config.with {
                $0.name = setting.key
                $0.value = setting.value
            }
        }
        #expect(SourceSettings(configs).all[name]?.value == expected)
    }

    @Test(
        arguments: [
            (".*", [], [""]), ("a|b.v1|c\\.d", ["a", "b.v1", "c.d"], []), ("^(?:a|team-.*)$", ["a"], ["team-"]),
            ("orders?|x[0-9|]+|y\\d", [], ["order", "x", "y"]), ("(a|b)-(c|d)", [], [""]), ("", [], []),
        ] as [(String, [String], [String])])
    func aPatternImpliesNames(pattern: String, names: [String], prefixes: [String]) throws {
        let selection = NameSelection(pattern: pattern)
        #expect(try selection.plainNames() == names && selection.probes().map(\.prefix) == prefixes)
        let excluded = NameSelection(pattern: pattern, excludes: { _ in true })
        #expect(try excluded.plainNames().isEmpty && excluded.probes().isEmpty)
    }
}
