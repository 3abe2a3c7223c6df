import HoldfastBytes
import HoldfastKafkaWire
import Testing

@testable import HoldfastClient

struct ProducerTests {
    @Test func recordsAreStoredAndReportedWithTheirOffsets() throws {
        let harness = try ProducerHarness()
        for number in 0..<10 { harness.send("v\(number)") }
        harness.flush()
        #expect(try harness.cluster.values() == (0..<10).map { "v\($0)" })
        for number in 0..<10 { #expect(harness.outcomes[UInt64(number)] == .stored(offset: Int64(number))) }
        #expect(harness.producer.pendingRecords == 0)
    }

    // MARK: Batches

    @Test func aBatchIsClosedAtItsLargestNumberOfRecords() throws {
        let harness = try ProducerHarness {
            $0.batchRecords = 3
            $0.linger = .milliseconds(1_000)
        }
        for number in 0..<7 { harness.send("v\(number)") }
        #expect(harness.cluster.seen.map(\.count) == [3, 3])
        harness.flush()
        #expect(harness.cluster.seen.map(\.count) == [3, 3, 1])
    }

    @Test func aBatchIsClosedAtItsLargestSize() throws {
        let harness = try ProducerHarness {
            $0.batchBytes = 1_000
            $0.linger = .milliseconds(1_000)
        }
        for _ in 0..<10 { harness.send(String(repeating: "x", count: 200)) }
        harness.send(String(repeating: "y", count: 5_000))
        harness.flush()
        let counts = harness.cluster.seen.map(\.count)
        #expect(counts.allSatisfy { $0 <= 4 } && counts.reduce(0, +) == 11)
        #expect(counts.last == 1)
        #expect(try harness.cluster.values().count == 11)
    }

    @Test func aBatchIsSentAfterTheLingerTime() throws {
        let harness = try ProducerHarness { $0.linger = .milliseconds(50) }
        harness.send("first")
        harness.advance(.milliseconds(20))
        harness.send("second")
        #expect(harness.cluster.seen.isEmpty)
        harness.advance(.milliseconds(31))
        #expect(harness.cluster.seen.map(\.count) == [2])
    }

    @Test func aBatchTakesRecordsWhileTwoOthersAreInFlight() throws {
        let harness = try ProducerHarness()
        harness.warmUp()
        harness.network.holdsAnswers = true
        for number in 1..<20 {
            harness.send("v\(number)")
            harness.advance(.milliseconds(1))
        }
        #expect(harness.cluster.seen.map(\.count) == [1, 1, 1])
        harness.network.holdsAnswers = false
        harness.flush()
        #expect(harness.cluster.seen.map(\.count) == [1, 1, 1, 17])
        #expect(try harness.cluster.values() == (0..<20).map { "v\($0)" })
    }

    @Test func anIdempotentProducerHasAtMostFiveBatchesInFlight() throws {
        let harness = try ProducerHarness {
            $0.batchRecords = 1
            $0.maximumInFlight = 100
        }
        harness.warmUp()
        harness.network.holdsAnswers = true
        for number in 1..<50 { harness.send("v\(number)") }
        #expect(harness.cluster.seen.count == 1 + 5)
        harness.network.holdsAnswers = false
        harness.flush()
        #expect(harness.cluster.seen.count == 50)
    }

    @Test func withoutIdempotenceTheLimitInFlightIsTheSetting() throws {
        let harness = try ProducerHarness {
            $0.batchRecords = 1
            $0.maximumInFlight = 40
            $0.isIdempotent = false
        }
        harness.warmUp()
        harness.network.holdsAnswers = true
        for number in 1..<50 { harness.send("v\(number)") }
        #expect(harness.cluster.seen.count == 1 + 40)
        #expect(harness.cluster.seen.allSatisfy { $0.producer == -1 && $0.sequence == -1 })
        harness.network.holdsAnswers = false
        harness.flush()
        #expect(try harness.cluster.values() == (0..<50).map { "v\($0)" })
    }

    // MARK: Partitions

    @Test func thePartitionIsTheGivenOneOrChosenByKeyOrSpread() throws {
        let harness = try ProducerHarness(FakeCluster(partitions: 10)) { $0.batchRecords = 4 }
        harness.send("explicit", partition: 9)
        harness.send("keyed", key: "foobar")
        harness.flush()
        #expect(try harness.cluster.values("t", 9) == ["explicit"])
        #expect(try harness.cluster.values("t", 6) == ["keyed"])
        harness.network.holdsAnswers = true
        for number in 0..<16 { harness.send("s\(number)") }
        harness.network.holdsAnswers = false
        harness.flush()
        let sticky = harness.cluster.seen.dropFirst(2)
        #expect(Set(sticky.map(\.partition)).count > 1, "batches without a key are spread")
        harness.send("nowhere", partition: 10)
        #expect(harness.outcomes[18] == .failed(.invalidArgument, kafka: 0, mayBeStored: false))
    }

    @Test func anUnknownTopicIsRefusedAfterSomeAttempts() throws {
        let harness = try ProducerHarness()
        harness.send("x", topic: "nope")
        harness.flush()
        #expect(harness.outcomes[0] == .failed(.notFound, kafka: 3, mayBeStored: false))
    }

    @Test func recordsDoNotGoToAnotherClusterAtTheSameAddress() throws {
        let harness = try ProducerHarness { $0.deliveryTimeout = .seconds(2) }
        harness.warmUp()
        (harness.cluster.id, harness.cluster.faults) = ("other", [.hangUpBefore])
        harness.send("v1")
        harness.flush()
        #expect(try harness.cluster.values() == ["v0"])
        #expect(harness.producer.lastError?.description.contains("belongs to the cluster other") == true)
    }

    // MARK: Acknowledgements

    @Test func withoutAcknowledgementRecordsAreReportedAsUnconfirmed() throws {
        let harness = try ProducerHarness { $0.acks = .none }
        harness.send("one")
        harness.send("two")
        harness.flush()
        #expect(harness.outcomes[0] == .stored(offset: -1) && harness.outcomes[1] == .stored(offset: -1))
        #expect(harness.cluster.seen.allSatisfy { $0.acks == 0 && $0.producer == -1 })
        #expect(try harness.cluster.values() == ["one", "two"])
    }

    @Test func theLeaderAcknowledgementIsRequested() throws {
        let harness = try ProducerHarness { $0.acks = .leader }
        harness.send("one")
        harness.flush()
        #expect(harness.cluster.seen.map(\.acks) == [1])
        #expect(harness.outcomes[0] == .stored(offset: 0))
    }
}
