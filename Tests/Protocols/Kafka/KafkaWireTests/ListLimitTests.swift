import HoldfastBytes
import HoldfastTestTiers
import Testing

@testable import HoldfastKafkaWire

struct ListLimitTests {
    private static let zeros = ByteSlice([UInt8](repeating: 0, count: 8_000))

    /// Each list of each request has a limit. To see that the decoder counts it, the list exceeds a small limit.
    @Test(.slow, arguments: ApiCase.all) func everyListOfARequestIsLimited(_ api: ApiCase) throws {
        for version in [api.versions.lowerBound, api.versions.upperBound] {
            for start in 0..<2 { try checkLists(api.request, version: version, TestValues(counting: start)) }
        }
    }

    private func checkLists<Body: KafkaBody & Sampled>(_ type: Body.Type, version: Int16, _ values: TestValues) throws {
        var body = Body.encoded(values, version: version).sample
        var finder = ListFinder(version: version, isFlexible: SupportedApis[Body.apiKey].isFlexible(version))
        body.code(with: &finder)
        let bytes = finder.encoder.finish()
        for list in finder.lists {
            let limits = Body.apiKey.listLimits(version: version)
            let limit =
                list.hasIDs ? limits.room(for: Int64.self, depth: 0) : limits.room(for: Int32.self, depth: list.depth)
            let highest = list.hasIDs ? ListLimits.allProducers : ListLimits.allGroups
            #expect((1...highest).contains(limit), "\(type) version \(version), depth \(list.depth)")
            var writer = ByteWriter()
            writer.bytes(bytes.slice(0, list.position))
            writer.kafkaCount(101, flexible: finder.isFlexible)
            writer.bytes(Self.zeros)
            var (reader, decoded) = (ByteReader(writer.finish()), Body())
            let small = ListLimits(100, 100, 100, 100, producerIDs: 100)
            let isComplete = try decoded.read(from: &reader, version: version, limits: small)
            #expect(!isComplete, "\(type) version \(version), \(list)")
        }
    }

    private func decode(_ request: some KafkaRequestBody) throws -> KafkaRequest {
        var writer = ByteWriter()
        request.encodeFrame(into: &writer, version: request.newestVersion, correlationId: 1)
        return try KafkaRequest.decode(frame: writer.finish().dropFirst(4))
    }

    @Test func innerListsShareOneLimit() throws {
        let half = KafkaTopicIndexes(name: "t", partitions: Array(repeating: 0, count: 25_000))
        #expect(
            try decode(
                OffsetDeleteRequest.with {
                    $0.groupId = "g"
                    $0.topics = [half, half]
                }
            ).itemCount == 50_002)
        #expect(throws: KafkaRequestError.self) {
            try decode(
                OffsetDeleteRequest.with {
                    $0.groupId = "g"
                    $0.topics = [half, half, .init(name: "u", partitions: [0])]
                })
        }
    }

    @Test func duplicatesAreRemovedUnlessEachEntryGetsAResult() throws {
        let groups = try decode(DescribeGroupsRequest(groups: ["b", "a", "b"])).body
        #expect(groups == .describeGroups(DescribeGroupsRequest(groups: ["b", "a"])))
        let topics = try decode(MetadataRequest(topics: [.init(name: "t"), .init(name: "t")])).body
        #expect(topics == .metadata(MetadataRequest(topics: [.init(name: "t")])))
        let keys = FindCoordinatorRequest(coordinatorKeys: ["g", "g"])
        #expect(try decode(keys).body == .findCoordinator(keys))
    }

    @Test(arguments: [16, 17] as [UInt8]) func taggedFieldsAreLimited(count: UInt8) {
        var reader = ByteReader(ByteSlice([count] + [UInt8](repeating: 0, count: 34)))
        do {
            try reader.skipKafkaTags()
            #expect(count == 16)
        } catch {
            #expect(count == 17)
        }
    }
}

/// Encodes a request without its tagged fields, and notes where each list begins.
private struct ListFinder: KafkaCoder {
    var version: Int16
    var isFlexible: Bool
    var encoder: KafkaEncoder
    private(set) var lists: [(position: Int, depth: Int, hasIDs: Bool)] = []
    private var depth = 0

    init(version: Int16, isFlexible: Bool) {
        (self.version, self.isFlexible) = (version, isFlexible)
        encoder = KafkaEncoder(version: version, isFlexible: isFlexible)
    }

    private mutating func beginList(count: Int?, hasIDs: Bool = false) {
        lists.append((encoder.writer.count, depth, hasIDs))
        encoder.writer.kafkaCount(count, flexible: isFlexible)
        depth += 1
    }

    mutating func array<Element: KafkaElement>(_ elements: inout [Element]?, nullable: Bool) {
        beginList(count: elements?.count, hasIDs: Element.self == Int64.self)
        for var element in elements ?? [] { element.code(with: &self) }
        depth -= 1
    }

    mutating func topics<Partition: KafkaStructure>(
        _ topics: inout [KafkaTopicRange], _ partitions: inout [Partition], byID: Bool
    ) {
        beginList(count: topics.count)
        for var topic in topics {
            var (id, own) = (topic.id ?? .zero, Array(partitions[topic.partitions]))
            if byID { id.code(with: &self) } else { name(&topic.name) }
            own.code(with: &self)
            endStructure()
        }
        depth -= 1
    }

    mutating func integer(_ value: inout some FixedWidthInteger) { encoder.integer(&value) }
    mutating func string(_ value: inout ByteString?, nullable: Bool) { encoder.string(&value, nullable: nullable) }
    mutating func bytes(_ value: inout ByteSlice?, nullable: Bool) { encoder.bytes(&value, nullable: nullable) }
    mutating func presence(_ isPresent: inout Bool) { encoder.presence(&isPresent) }
    mutating func tagged(_ tag: UInt64, _ value: inout some KafkaField, isSet: Bool) -> Bool { false }
    mutating func endStructure() { encoder.endStructure() }
    mutating func name(_ name: inout ByteSlice) { encoder.name(&name) }
    mutating func records(_ records: inout FetchResponse.Records) { encoder.records(&records) }
}
