import HoldfastBytes
import HoldfastKafkaGateway
import HoldfastKafkaWire
import HoldfastNode
import HoldfastRecords
import HoldfastTestSupport
import HoldfastTestTiers
import Testing

/// Transactions as clients see them: versions of the requests, timeouts and failovers.
struct TransactionTests {
    private func begin(nodes: Int = 1) throws -> TransactionClient {
        let cluster = try TestCluster.ready(nodes: nodes)
        let one = try TransactionClient(cluster)
        try one.client.create("t", partitions: 2)
        return one
    }

    @Test(arguments: Int16(0)...4) func aTransactionWorksInEveryVersion(version: Int16) throws {
        let one = try begin()
        #expect(try one.initialize(version: version) == .none)
        #expect(try one.add("t", [0, 1], version: min(version, 3)) == [.none, .none])
        #expect(try one.produce(["a"], to: "t") == .none)
        #expect(try one.add(group: "g", version: version) == .none)
        #expect(try one.commit("g", "t", 7, version: version) == .none)
        #expect(try one.end(commits: true, version: version) == .none)
        #expect(try one.end(commits: true, version: version) == .none)
        #expect(try one.end(commits: false, version: version) == .invalidTxnState)
        one.epoch += 1
        #expect(try one.end(commits: true, version: version) == (version < 2 ? .invalidProducerEpoch : .producerFenced))
        let listed: ListTransactionsResponse = try one.client.call(
            ListTransactionsRequest.with {
                $0.stateFilters = ["CompleteCommit", "Odd"]
                $0.producerIdFilters = []
            },
            version: min(version, 2))
        #expect(listed.transactionStates.map(\.transactionalId) == ["x"] && listed.unknownStateFilters == ["Odd"])
        let producers: DescribeProducersResponse = try one.client.call(
            DescribeProducersRequest.with { $0.topics = [.init(name: "t", partitions: [0, 1, 2])] })
        #expect(producers.topics[0].partitions.map(\.activeProducers.count) == [1, 0, 0])
        #expect(producers.topics[0].partitions.map(\.errorCode) == [.none, .none, .unknownTopicOrPartition])
    }

    @Test func readCommittedConsumersWaitForTheEndOfATransaction() throws {
        let one = try begin()
        try one.initialize()
        _ = try one.add("t", [0])
        _ = try one.produce(["a", "b"], to: "t")
        #expect(try one.offsets("t") == [2, 0])
        var request = FetchRequest.one("t", from: 0)
        request.isolationLevel = 1
        let before: FetchResponse = try one.client.call(request, version: 11)
        #expect(before.partitions[0].bytes.isEmpty && before.partitions[0].lastStableOffset == 0)
        let reader = try one.cluster.connect()
        var waiting = FetchRequest.one("t", from: 0, maxWaitMs: 5_000)
        waiting.isolationLevel = 1
        try reader.send(waiting, version: 11)
        one.cluster.settle()
        #expect(try one.end(commits: false) == .none)
        let woken: FetchResponse = try reader.receive()
        #expect(woken.partitions[0].abortedTransactions == [.init(producerId: one.producer, firstOffset: 0)])
        #expect(woken.partitions[0].lastStableOffset == 3)
    }

    /// The index has one row for an aborted batch and the committed batches after it. The Java consumer moves to the
    /// end of each aborted batch that it gets. So it would go back and read records twice.
    @Test func anAbortedBatchBeforeTheFetchOffsetIsLeftOut() throws {
        let one = try begin()
        try one.initialize()
        _ = try one.add("t", [0])
        let other = try one.cluster.connect()
        try one.client.send(one.request(["aborted", "too"], to: "t"))
        for value in ["a", "b"] { try other.send(ProduceRequest.one(.batch([value]), to: "t")) }
        one.cluster.settle()
        for _ in 0..<2 {
            let answer: ProduceResponse = try other.receive()
            #expect(answer.partitions[0].errorCode == .none)
        }
        let _: ProduceResponse = try one.client.receive()
        #expect(try one.end(commits: false) == .none)
        let whole: FetchResponse = try one.client.call(FetchRequest.one("t", from: 3))
        #expect(try whole.partitions[0].allRecords().first?.offset == 0)
        for (offset, expected) in [(Int64(0), Int64(0)), (1, 0), (2, 2), (3, 3)] {
            var request = FetchRequest.one("t", from: offset)
            request.isolationLevel = 1
            let found: FetchResponse = try one.client.call(request, version: 11)
            #expect(try found.partitions[0].allRecords().first?.offset == expected)
        }
    }

    /// 1. A client asks for its next epoch, but the request is delayed.
    /// 2. The client asks again, gets the epoch and begins a transaction.
    /// 3. The first request arrives.
    @Test func aLateRequestForTheNextEpochAbortsNothing() throws {
        let one = try begin()
        try one.initialize()
        let late = InitProducerIdRequest(
            transactionalId: "x", transactionTimeoutMs: 60_000, producerId: one.producer, producerEpoch: one.epoch)
        #expect(try one.initialize(isSame: true) == .none)
        _ = try one.add("t", [0])
        #expect(try one.produce(["a"], to: "t") == .none)
        let answer: InitProducerIdResponse = try one.cluster.connect().call(late)
        #expect(answer.errorCode == .producerFenced)
        #expect(try one.state == "Ongoing")
        #expect(try one.end(commits: true) == .none)
        #expect(try one.initialize(isSame: true) == .none)
    }

    /// The request has the transactional id of another producer, or one that does not exist.
    @Test func aBatchNeedsTheTransactionalIDOfItsProducer() throws {
        let one = try begin()
        let other = try TransactionClient(one.cluster, name: "y")
        for client in [one, other] {
            try client.initialize()
            #expect(try client.add("t", [0]) == [.none])
        }
        for name in ["y", "nobody"] {
            var request = one.request(["a"], to: "t")
            request.transactionalId = ByteString(name)
            let answer: ProduceResponse = try one.client.call(request)
            #expect(answer.partitions.map(\.errorCode) == [.invalidProducerIdMapping])
        }
        #expect(try one.produce(["a"], to: "t") == .none)
        #expect(try other.produce(["b"], to: "t") == .none)
        #expect(try one.offsets("t") == [2, 0])
    }

    @Test func commitsAbortsAndTimeoutsAreCounted() throws {
        let one = try begin()
        for (commits, timeout) in [(true, Int32(60_000)), (false, 60_000), (false, 1_000)] {
            try one.initialize(timeoutMs: timeout)
            _ = try one.add("t", [0])
            if timeout < 60_000 { one.cluster.run(milliseconds: 1_500) }
            _ = try one.end(commits: commits)
        }
        let gateway = one.cluster.gateways[0]
        #expect(gateway.metrics.committedTransactions == 1 && gateway.metrics.abortedTransactions == 1)
        #expect(gateway.node.replica.brokerMetrics.timedOutTransactions == 1)
    }

    @Test func aTransactionThatTakesTooLongIsAborted() throws {
        let one = try begin()
        try one.initialize(timeoutMs: 2_000)
        _ = try one.add("t", [0])
        _ = try one.produce(["a"], to: "t")
        one.cluster.run(milliseconds: 1_500)
        #expect(try one.state == "Ongoing")
        one.cluster.run(milliseconds: 1_000)
        #expect(try one.state == "CompleteAbort")
        #expect(try one.offsets("t") == [2, 2])
        #expect(try one.end(commits: true) == .invalidProducerIdMapping)
        #expect(try one.produce(["b"], to: "t") == .invalidProducerEpoch)
        #expect(try one.initialize(isSame: true) == .none, "no other producer has taken the id (KIP-588)")
        #expect(try one.initialize() == .none)
    }

    /// The new leader does not know since when the transaction is open, so the whole timeout begins again.
    @Test(.slow) func aTransactionSurvivesAFailover() throws {
        let one = try begin(nodes: 3)
        try one.initialize(timeoutMs: 3_000)
        _ = try one.add("t", [0])
        _ = try one.produce(["a"], to: "t")
        let old = try #require(one.cluster.leader)
        one.cluster.run(milliseconds: 2_000)
        one.cluster.isolate(old)
        let behind = try one.cluster.connect(to: old)
        one.cluster.run(milliseconds: 1_500)
        one.cluster.isolate(old, false)
        one.cluster.run(milliseconds: 500)
        one.client = try one.cluster.connect()
        #expect(try one.state == "Ongoing")
        #expect(try behind.call(one.endRequest, as: EndTxnResponse.self).errorCode == .notCoordinator)
        #expect(try one.produce(["b"], to: "t") == .none)
        #expect(try one.end(commits: true) == .none)
        #expect(try one.offsets("t") == [3, 3])
    }

    /// The leader is cut off and does not know yet that it is deposed.
    @Test(.slow) func aDeposedLeaderReturnsOnlyRetriableErrors() throws {
        let one = try begin(nodes: 3)
        try one.initialize()
        let old = try #require(one.cluster.leader)
        one.cluster.isolate(old)
        let behind = try one.cluster.connect(to: old)
        try behind.send(one.request(["late"], to: "t"))
        try behind.send(one.endRequest)
        one.cluster.settle()
        one.cluster.run(milliseconds: 3_000)
        let produced: ProduceResponse = try behind.receive()
        #expect(produced.partitions.map(\.errorCode) == [.notLeaderOrFollower])
        #expect(try behind.receive(EndTxnResponse.self).errorCode == .notCoordinator)
    }

    @Test(arguments: [("", ["x-1", "x-2", "y"]), ("x-.*", ["x-1", "x-2"]), ("x", []), (".*2|y", ["x-2", "y"])])
    func transactionsAreListedByPattern(pattern: String, names: [String]) throws {
        let cluster = try begin().cluster
        for name in ["y", "x-2", "x-1"] { try TransactionClient(cluster, name: ByteString(name)).initialize() }
        let response: ListTransactionsResponse = try cluster.connect().call(
            ListTransactionsRequest.with {
                $0.stateFilters = []
                $0.producerIdFilters = []
                $0.transactionalIdPattern = ByteString(pattern)
            })
        #expect(response.errorCode == .none && response.transactionStates.map(\.transactionalId.description) == names)
    }

    @Test(arguments: ["(", "(a|aa)+[bc]"]) func invalidAndSlowPatternsAreRefused(pattern: ByteString) throws {
        let one = try TransactionClient(begin().cluster, name: ByteString(String(repeating: "a", count: 200)))
        try one.initialize()
        let response: ListTransactionsResponse = try one.client.call(
            ListTransactionsRequest.with {
                $0.stateFilters = []
                $0.producerIdFilters = []
                $0.transactionalIdPattern = pattern
            })
        #expect(response.errorCode == .invalidRegularExpression && response.transactionStates.isEmpty)
    }

    @Test func anAdministratorAbortsAWholeTransactionAndFencesItsProducer() throws {
        let one = try begin()
        try one.initialize()
        #expect(try one.add("t", [0, 1]) == [.none, .none])
        #expect(try one.produce(["a"], to: "t") == .none)
        let admin = try one.cluster.connect()
        func mark(epoch: Int16, partition: Int32 = 0, commits: Bool = false) throws -> KafkaErrorCode {
            let marker = WriteTxnMarkersRequest.Marker.with {
                $0.producerId = one.producer
                $0.producerEpoch = epoch
                $0.transactionResult = commits
                $0.topics = [.init(name: "t", partitions: [partition])]
            }
            let response: WriteTxnMarkersResponse = try admin.call(
                WriteTxnMarkersRequest.with { $0.markers = [marker] })
            return response.markers[0].topics[0].partitions[0].errorCode
        }
        #expect(try mark(epoch: one.epoch, commits: true) == .invalidRequest)
        #expect(try mark(epoch: one.epoch + 1) == .invalidProducerEpoch)
        #expect(try mark(epoch: one.epoch, partition: 1) == .invalidTxnState)
        #expect(try mark(epoch: one.epoch) == .none)
        #expect(try mark(epoch: one.epoch) == .invalidTxnState)
        #expect(try one.end(commits: true, version: 3) == .invalidProducerIdMapping)
    }

    @Test func concurrentRequestsEndATransactionOnlyOnce() throws {
        let one = try begin()
        try one.initialize()
        _ = try one.add("t", [0])
        let other = try one.cluster.connect()
        try one.client.send(one.endRequest)
        try other.send(one.endRequest)
        try one.client.send(one.endRequest)
        try one.client.send(one.request(["late"], to: "t"))
        one.cluster.settle()
        #expect(try other.receive(EndTxnResponse.self).errorCode == .concurrentTransactions)
        #expect(try one.client.receive(EndTxnResponse.self).errorCode == .none)
        #expect(try one.client.receive(EndTxnResponse.self).errorCode == .none, "it waited for the first one")
        #expect(try one.client.receive(ProduceResponse.self).partitions[0].errorCode == .invalidTxnState)
        #expect(try one.offsets("t") == [1, 1])
    }

    /// With `require_stable`, OffsetFetch returns no offset that an open transaction may change (KIP-447).
    @Test func stableOffsetsWaitForTheEndOfTheTransaction() throws {
        let one = try begin()
        try one.initialize()
        #expect(try one.add(group: "g") == .none)
        #expect(try one.commit("g", "t", 7) == .none)
        func fetch(_ isStable: Bool) throws -> OffsetFetchResponse.Partition {
            let group = OffsetFetchRequest.Group(
                groupId: "g", topics: [.init(name: "t", partitions: [0])])
            let response: OffsetFetchResponse = try one.client.call(
                OffsetFetchRequest(groups: [group], requireStable: isStable))
            return response.groups[0].topics[0].partitions[0]
        }
        #expect(try fetch(true).errorCode == .unstableOffsetCommit)
        #expect(try fetch(false).errorCode == .none && fetch(false).committedOffset == -1)
        #expect(try one.end(commits: true) == .none)
        #expect(try fetch(true).committedOffset == 7)
        #expect(try one.commit("g", "t", 8) == .invalidTxnState)
        #expect(try one.add(group: "g") == .none)
        #expect(try one.commit("g", "t", 8, generation: 5, member: "m") == .unknownMemberId)
    }
}
