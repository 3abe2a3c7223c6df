import HoldfastAccess
import HoldfastBroker
import HoldfastBytes
import HoldfastCompression
import HoldfastLogStore
import HoldfastNode
import HoldfastRecords
import HoldfastRocketMQWire
import HoldfastTestGateways
import HoldfastTestSupport
import HoldfastTestTiers
import Testing

@testable import HoldfastGatewayCore
@testable import HoldfastOperations
@testable import HoldfastRocketMQGateway

struct PullTests {
    @Test(arguments: [Int32(1), 0x101, 0x201]) func aCompressedBodyIsStoredAndPulledCompressed(flags: Int32) throws {
        let cluster = try RocketMQCluster()
        let client = try cluster.connect()
        let body = ByteSlice(utf8: (0..<3_000).map { "line \($0 % 50)," }.joined())
        let sent = try flags == 1 ? Zlib.compress(body) : Compression.compress(body, flags == 0x101 ? .lz4 : .zstd)
        try client.call(.join("a"))
        let before = try cluster.hub.replica.log.writtenBytes
        #expect(try client.code(.send(bytes: sent) { $0.systemFlags = SystemFlags(rawValue: flags) }) == .success)
        #expect(try cluster.hub.replica.log.writtenBytes - before < body.count / 10)
        let message = try #require(try client.call(.pull(from: 0, waits: true)).pulled.first)
        #expect(message.systemFlags == .zlib && message.body.count < body.count / 10)
        #expect(message.bodyCRC == Zlib.crc32(message.body) & 0x7fff_ffff)
        #expect(try DeflateBlocks.decompress(message.body, limit: 1 << 20).plain == body)
    }

    @Test func aPullWaitsThroughAnElectionAndPastOtherTags() throws {
        let cluster = try RocketMQCluster()
        let (consumer, producer) = (try cluster.connect(), try cluster.connect())
        try consumer.call(.join("a", filter: "x || y"))
        let pull = consumer.post(.pull(from: 0, waits: true))
        try producer.call(.send("other", ["TAGS": "z"]))
        cluster.nodes.crash(cluster.leader, losesPower: false)
        try producer.call(.send("wanted", ["TAGS": "y"]))
        #expect(try consumer.response(to: pull).pullSummary == "0 next 2 wanted")
        // A heartbeat that is older than the pull must not filter, and the pull's own filter counts first.
        #expect(try consumer.pull(.pull(from: 0) { $0.subscriptionVersion = 1 }) == "0 next 2 other wanted")
        let own = RemotingCommand.pull(from: 0) { ($0.flags, $0.subscription) = (.hasSubscription, "q") }
        #expect(try consumer.pull(own) == "20 next 2")
        let idle = consumer.post(.pull(from: 2, waits: true) { $0.suspendMilliseconds = 300 })
        #expect(try consumer.response(to: idle).pullSummary == "19 next 2")
    }

    @Test func aPullHasLimitsButAtLeastOneMessage() throws {
        let cluster = try RocketMQCluster()
        let client = try cluster.connect()
        let large = String(repeating: "x", count: 300 << 10)
        try cluster.append(kafka: .batch([large] + (1...2000).map { "\($0)" }))
        #expect(try client.call(.pull(from: 0)).pulled.map(\.body.count) == [300 << 10])
        #expect(try client.call(.pull(from: 1) { $0.maxMessages = .max }).pulled.count == 1024)
        #expect(try client.pull(.pull(from: 1999)) == "0 next 2001 1999 2000")
        client.queuedBytes = 32 << 20
        #expect(try client.pull(.pull(from: 0)) == "20 next 0")
    }

    @Test func aFilterLooksAtALimitedNumberOfRecords() throws {
        let cluster = try RocketMQCluster()
        let tag = RecordHeader(name: "TAGS", value: ByteSlice(utf8: String(repeating: "z", count: 500)))
        try cluster.append(kafka: .batch(keyed: Array(repeating: (nil, ""), count: 400), headers: [tag]))
        let pull = RemotingCommand.pull(from: 0, waits: true) { ($0.flags, $0.subscription) = (.hasSubscription, "x") }
        let response = try cluster.connect().call(pull)
        #expect(response.responseCode == .pullRetryImmediately)
        #expect((1..<400).contains(try PullResponse(response.fields).nextOffset))
    }

    @Test func aCompressedBatchIsDecompressedOnceAndOffTheEventLoop() throws {
        let plain = ByteSlice.batch(["a", "b", "c"])
        let body = try Compression.compress(plain.dropFirst(RecordBatchHeader.size), .gzip)
        let cluster = try RocketMQCluster()
        try cluster.append(kafka: RecordBatch.changing(plain, body: body, .gzip, recordCount: 3, maxTimestamp: 1002))
        let client = try cluster.connect()
        let respondsAtOnce = { (offset: Int64) throws in
            let opaque = client.post(.pull(from: offset) { $0.maxMessages = 1 })
            let isDone = client.gateway.consumers.pulls.weight == 0
            #expect(try client.response(to: opaque).pulled.map(\.offset) == [offset])
            return isDone
        }
        #expect(try [0, 1, 2, 1].map(respondsAtOnce) == [false, true, true, false])
    }

    @Test func unreadableRecordsNeitherStallAPullNorVanish() throws {
        let cluster = try RocketMQCluster()
        var bytes = ByteSlice.batch(keyed: [(nil, "a")], headers: [RecordHeader(name: "n", value: nil)]).array
        bytes[bytes.count - 2] = 0xff
        try cluster.append(kafka: ByteSlice(bytes).resealed())
        let garbage = ByteSlice(utf8: "not gzip")
        try cluster.append(
            kafka: RecordBatch.changing(.batch(["", ""]), body: garbage, .gzip, recordCount: 2, maxTimestamp: 1001))
        try cluster.append(kafka: .batch(["b"]))
        let client = try cluster.connect()
        #expect(try client.pull(.pull(from: 0)) == "0 next 1 a")
        let rest = try client.call(.pull(from: 1)).pulled
        #expect(rest.map(\.offset) == [2] && rest[0].properties["x-unreadable-batch"] != nil)
        #expect(try client.pull(.pull(from: 3)) == "0 next 4 b")
    }

    @Test func aPullLeavesOutOpenAndAbortedTransactions() throws {
        let cluster = try RocketMQCluster()
        try cluster.apply(.transactions(.initialize(name: "w", timeoutMilliseconds: 60_000, expected: nil)))
        let producer = try #require(try cluster.hub.broker.transaction(named: "w")).producer
        let keys = [try cluster.key()]
        try cluster.apply(.transactions(.add(name: "w", producer: producer, partitions: keys, group: nil)))
        try cluster.append(
            kafka: .batch(
                ["aborted"], producer: producer.id, epoch: producer.epoch, sequence: 0,
                attributes: RecordBatch.transactionalBit))
        try cluster.append(kafka: .batch(["plain"]))
        let client = try cluster.connect()
        #expect(try client.pull(.pull(from: 0)) == "19 next 0")
        let end = TransactionEnd(name: "w", producer: producer, commits: false, next: .keep)
        try cluster.hub.proposer.propose([.transactions(.end(end))]) { _ in }
        cluster.settle()
        #expect(try client.pull(.pull(from: 0)) == "0 next 3 plain")
    }

    @Test(.slow) func schedule3OnlyTheLeaderCallsAnOffsetTooLarge() throws {
        let cluster = try RocketMQCluster()
        cluster.isolate(cluster.followers[0])
        try cluster.append(kafka: .batch(["a", "b", "c"]))
        let client = try cluster.connect()
        #expect(try client.pull(.pull(from: 2)) == "19 next 2")
        let pull = client.post(.pull(from: 2, waits: true))
        cluster.isolate(cluster.followers[0], false)
        #expect(try client.response(to: pull).pullSummary == "0 next 3 c")
        try cluster.apply(.records(.delete(try cluster.key(), before: 1)))
        #expect(try [0, 4].map { try client.pull(.pull(from: $0)) } == ["21 next 1", "21 next 1"])
        try client.call(.commit(2))
        #expect(try client.pull(.pull(from: -1)) == "20 next 2")
    }

    @Test func pullsAreBoundedAndEndWithTheirConnectionOrTopic() throws {
        let cluster = try RocketMQCluster(node: { $0.limits[.pulls] = 20 })
        let (client, other) = (try cluster.connect(), try cluster.connect())
        for _ in 0..<2 { client.post(.pull(from: 0, waits: true)) }
        #expect(try client.code(.pull(from: 0, waits: true)) == .serviceNotAvailable)
        let pull = other.post(.pull(from: 0, waits: true))
        client.disconnect()
        try cluster.apply(.topics(.delete(try cluster.key().topic)))
        #expect(try other.response(to: pull).responseCode == .topicNotExist)
        #expect(!other.gateway.hasWaitingReaders)
    }

    @Test func invalidFiltersAndQueuesAreRefused() throws {
        let cluster = try RocketMQCluster()
        let client = try cluster.connect()
        let check = ByteSlice(utf8: #"{"group":"g","subscriptionData":{"topic":"t","expressionType":"SQL92"}}"#)
        #expect(try client.code(RemotingCommand(.checkClientConfig, body: check)) == .subscriptionParseFailed)
        #expect(try client.code(.pull(from: 0) { $0.expressionType = "OTHER" }) == .subscriptionParseFailed)
        // Go names the kind of its filter only in the heartbeat.
        try client.call(.join("a") { $0.subscriptions[0].expressionType = "SQL92" })
        #expect(try client.code(.pull(from: 0)) == .subscriptionParseFailed)
        let name = QueueName(host: "/", name: "q")
        let queue = QueueDeclaration(name: name, isDurable: true, isAutoDelete: false, arguments: [:])
        try cluster.apply(.queues(.declare(queue, id: TopicID(high: 9, low: 9))))
        #expect(try client.code(.pull(from: 0, of: "q")) == .noPermission)
    }

    @Test(arguments: [AclResourceType.topic, .group])
    func aConsumerNeedsPermissionsOnTopicAndGroup(first: AclResourceType) throws {
        let cluster = try RocketMQCluster(clients: { $0.access.isEnforced = true })
        try cluster.append(kafka: .batch(["a"]))
        let client = try cluster.connect(user: "ann")
        let sendBack = RemotingCommand.sendBack(Locator(try cluster.key(), offset: 0).rawValue)
        let requests = [.pull(from: 0), .commit(1), .queryOffset(), sendBack]
        try cluster.allow("ann", .read, first, first == .topic ? "t" : "g")
        #expect(try requests.allSatisfy { try client.code($0) == .noPermission })
        #expect(try client.code(.join("a")) == (first == .group ? .success : .noPermission))
        try cluster.allow("ann", .read, first == .topic ? .group : .topic, first == .topic ? "g" : "t")
        #expect(try requests.allSatisfy { try client.code($0) == .success })
    }

    /// The cache has room for 16 reads of the full size. Each pull takes one message.
    @Test func manyCursorsDoNotEvictEachOther() {
        let batches = (0..<Int64(32)).map { offset in
            let batch = ByteSlice.batch([String(repeating: "x", count: 16_000)])
            RecordBatch.assign(baseOffset: offset, in: batch)
            return batch
        }
        var cache = CursorCache(limit: 4 << 20)
        var readCount = 0
        for offset in 0..<Int64(16) {
            for partition in 0..<UInt32(50) {
                func read() -> RecordCursor {
                    let found = Array(batches[Int(offset)...].prefix(cache.readBytes / batches[0].count))
                    readCount += found.count
                    return RecordCursor(.init(batches: found, nextOffset: offset + Int64(found.count)), from: offset)
                }
                let key = CursorCache.Key(connection: 1, partition: PartitionKey(topic: 0, partition: partition))
                let cached = cache.take(key, at: offset)
                var cursor = cached ?? read()
                let step = cursor.step(.init(), isOnEventLoop: true)
                #expect(step.records.map(\.offset) == [offset])
                cache.put(cursor, key)
            }
        }
        #expect(readCount <= 2 * 16 * 50)
    }
}
