import HoldfastBytes
import HoldfastKafkaWire
import HoldfastTestSupport
import HoldfastTestTiers
import Testing

@testable import HoldfastClient

struct ProducerRetryTests {
    @Test func aBatchIsSentAgainWithTheSameSequenceNumberAfterALostConnection() throws {
        for fault in [FakeCluster.Fault.hangUpBefore, .hangUpAfter] {
            let harness = try ProducerHarness()
            harness.cluster.faults = [fault]
            harness.send("once")
            harness.flush()
            harness.send("more")
            harness.flush()
            #expect(try harness.cluster.values() == ["once", "more"], "after \(fault)")
            #expect(harness.cluster.seen.map(\.sequence) == [0, 0, 1])
            #expect(Set(harness.cluster.seen.map(\.producer)).count == 1)
            #expect(harness.outcomes[0] == .stored(offset: 0))
            #expect(harness.outcomes[1] == .stored(offset: 1))
        }
    }

    @Test func allBatchesInFlightAreSentAgainInOrder() throws {
        let harness = try ProducerHarness { $0.batchRecords = 1 }
        harness.warmUp()
        harness.network.holdsAnswers = true
        harness.cluster.faults = [.none, .none, .hangUpAfter]
        for number in 1..<5 { harness.send("v\(number)") }
        harness.network.holdsAnswers = false
        harness.flush()
        #expect(try harness.cluster.values() == (0..<5).map { "v\($0)" })
        #expect(harness.outcomes.count == 5)
    }

    @Test func theLeaderNamedInARefusalIsUsedAtOnce() throws {
        let harness = try ProducerHarness()
        harness.send("first")
        harness.flush()
        let asked = harness.cluster.requests.count { $0 == .metadata }
        harness.cluster.moveLeader(to: 3)
        harness.cluster.faults = [.notLeader(hint: true)]
        harness.send("second")
        harness.flush()
        #expect(harness.cluster.seen.map(\.node) == [1, 1, 3])
        #expect(harness.cluster.seen.map(\.sequence) == [0, 1, 1])
        // The new connection checks the id of the cluster.
        #expect(harness.cluster.requests.count { $0 == .metadata } == asked + 1)
        #expect(try harness.cluster.values() == ["first", "second"])
    }

    @Test func theLeaderIsLookedUpIfARefusalNamesNone() throws {
        let harness = try ProducerHarness()
        harness.send("first")
        harness.flush()
        harness.cluster.moveLeader(to: 2)
        harness.send("second")
        harness.flush()
        #expect(harness.cluster.seen.map(\.node) == [1, 1, 2])
        #expect(try harness.cluster.values() == ["first", "second"])
    }

    @Test func aLeaderOfAnOlderEpochIsIgnored() throws {
        let harness = try ProducerHarness()
        harness.cluster.epoch = 5
        harness.send("first")
        harness.flush()
        harness.cluster.staleLeader = (node: 2, epoch: 4)
        harness.cluster.faults = [.code(.notEnoughReplicas)]
        harness.send("second")
        harness.flush()
        #expect(harness.cluster.seen.map(\.node) == [1, 1, 1])
    }

    @Test func aDeadLeaderIsReplacedByTheNextOne() throws {
        let harness = try ProducerHarness()
        harness.send("first")
        harness.flush()
        harness.cluster.down = [1]
        harness.cluster.moveLeader(to: 2)
        harness.send("second")
        harness.flush()
        #expect(try harness.cluster.values() == ["first", "second"])
        #expect(harness.outcomes[1] == .stored(offset: 1))
    }

    @Test func aConnectionWithoutAnAnswerIsReplaced() throws {
        let harness = try ProducerHarness()
        harness.cluster.faults = [.silenceAfter]
        harness.send("once")
        harness.flush()
        #expect(try harness.cluster.values() == ["once"])
        #expect(harness.cluster.seen.map(\.sequence) == [0, 0])
        #expect(harness.outcomes[0] == .stored(offset: 0))
    }

    @Test func batchesThatAreRefusedBecauseOfAnEarlierOneAreSentAgain() throws {
        let harness = try ProducerHarness { $0.batchRecords = 1 }
        harness.warmUp()
        harness.network.holdsAnswers = true
        harness.cluster.faults = [.code(.notEnoughReplicas)]
        for number in 1..<4 { harness.send("v\(number)") }
        #expect(harness.cluster.seen.map(\.sequence) == [0, 1, 2, 3])
        harness.network.holdsAnswers = false
        harness.flush()
        #expect(try harness.cluster.values() == ["v0", "v1", "v2", "v3"])
        #expect(Set(harness.cluster.seen.map(\.producer)).count == 1)
        #expect((0..<4).allSatisfy { harness.outcomes[UInt64($0)] == .stored(offset: Int64($0)) })
    }

    @Test func aStoredBatchIsNotStoredAgainAfterATimeout() throws {
        let harness = try ProducerHarness()
        harness.cluster.faults = [.codeAfter(.requestTimedOut)]
        harness.send("once")
        harness.flush()
        #expect(try harness.cluster.values() == ["once"])
        #expect(harness.outcomes[0] == .stored(offset: 0))
    }

    @Test func anUnexplainedSequenceErrorFailsAnUncertainBatchAndGetsANewProducerId() throws {
        let harness = try ProducerHarness { $0.batchRecords = 1 }
        harness.cluster.faults = [.hangUpBefore, .code(.outOfOrderSequenceNumber)]
        harness.network.holdsAnswers = true
        harness.send("lost")
        harness.send("kept")
        harness.network.holdsAnswers = false
        harness.flush()
        #expect(harness.outcomes[0] == .failed(.refused, kafka: 45, mayBeStored: true))
        #expect(try harness.cluster.values() == ["kept"])
        #expect(harness.cluster.seen.last?.sequence == 0)
        #expect(harness.cluster.seen.first?.producer != harness.cluster.seen.last?.producer)
    }

    @Test func aProducerThatTheBrokerHasForgottenGetsANewIdAndLosesNothing() throws {
        let harness = try ProducerHarness()
        harness.send("first")
        harness.flush()
        harness.cluster.forgotten = [harness.cluster.producerIds]
        harness.send("second")
        harness.flush()
        #expect(try harness.cluster.values() == ["first", "second"])
        #expect(harness.outcomes[1] == .stored(offset: 1))
        #expect(harness.cluster.seen.map(\.sequence) == [0, 1, 0])
    }

    /// `max.message.bytes` limits batches. Applications with small records need not know that.
    @Test(arguments: [true, false])
    func batchesThatAreTooLargeAreDivided(_ isIdempotent: Bool) throws {
        let harness = try ProducerHarness {
            $0.isIdempotent = isIdempotent
            $0.batchBytes = 1000
            $0.maximumInFlight = isIdempotent ? 5 : 1
        }
        harness.cluster.maximumBatchBytes = 200
        harness.network.holdsAnswers = true
        for number in 0..<300 { harness.send("v\(number)") }
        harness.network.holdsAnswers = false
        harness.flush()
        #expect(try harness.cluster.values() == (0..<300).map { "v\($0)" })
        #expect((0..<300).allSatisfy { harness.outcomes[UInt64($0)] == .stored(offset: Int64($0)) })
        #expect(harness.producer.pendingRecords == 0)
        #expect(Set(harness.cluster.seen.map(\.producer)).count == 1)
        // Later batches are small enough from the start.
        let before = harness.cluster.seen.count
        for number in 0..<100 { harness.send("w\(number)") }
        harness.flush()
        let stored = harness.cluster.topics["t"]?[0].batches.filter { $0.baseOffset >= 300 }
        #expect(harness.cluster.seen.count - before == stored?.count)
    }

    @Test func oneRecordThatIsTooLargeFailsAlone() throws {
        let harness = try ProducerHarness()
        harness.cluster.maximumBatchBytes = 200
        harness.network.holdsAnswers = true
        for number in 0..<20 { harness.send(number == 7 ? String(repeating: "x", count: 300) : "v\(number)") }
        harness.network.holdsAnswers = false
        harness.flush()
        #expect(try harness.cluster.values() == (0..<20).filter { $0 != 7 }.map { "v\($0)" })
        #expect(harness.outcomes[7] == .failed(.refused, kafka: 10, mayBeStored: false))
    }

    @Test func aFinalRefusalFailsTheRecord() throws {
        let harness = try ProducerHarness { $0.batchRecords = 1 }
        harness.cluster.faults = [.code(.messageTooLarge)]
        harness.send("big")
        harness.flush()
        harness.send("small")
        harness.flush()
        #expect(harness.outcomes[0] == .failed(.refused, kafka: 10, mayBeStored: false))
        #expect(try harness.cluster.values() == ["small"])
        #expect(harness.outcomes[1] == .stored(offset: 0))
    }

    /// 1. In partition 0 a batch is refused for good, so the producer needs a new id.
    /// 2. In partition 1 a batch is stored, but the answer is a timeout. Under a new id it would be stored twice.
    @Test func aBatchWithAnUnknownOutcomeKeepsItsProducerId() throws {
        let harness = try ProducerHarness(FakeCluster(partitions: 2)) { $0.batchRecords = 1 }
        harness.network.holdsAnswers = true
        harness.cluster.faults = [.code(.messageTooLarge), .codeAfter(.requestTimedOut)]
        harness.send("big", partition: 0)
        harness.send("once", partition: 1)
        harness.send("next", partition: 0)
        harness.network.holdsAnswers = false
        harness.flush()
        #expect(try harness.cluster.values("t", 0) == ["next"])
        #expect(try harness.cluster.values("t", 1) == ["once"])
        #expect(harness.outcomes[1] == .stored(offset: 0))
    }

    @Test func recordsAfterATimeoutAreDelivered() throws {
        let harness = try ProducerHarness {
            $0.deliveryTimeout = .milliseconds(2_000)
        }
        harness.cluster.faults = [FakeCluster.Fault](repeating: .silenceAfter, count: 3)
        harness.cluster.down = []
        harness.send("unknown")
        // First the answers are lost, then no broker can be reached.
        harness.advance(.milliseconds(200))
        harness.cluster.down = [1, 2, 3]
        harness.flush()
        #expect(harness.outcomes[0] == .failed(.timedOut, kafka: 0, mayBeStored: true))
        harness.cluster.down = []
        harness.cluster.faults = []
        let before = harness.cluster.seen.last?.producer
        harness.send("later")
        harness.flush()
        #expect(harness.outcomes[1] == .stored(offset: 1))
        #expect(try harness.cluster.values() == ["unknown", "later"])
        #expect(harness.cluster.seen.last?.producer != before)
    }

    /// Under random faults, every delivered record is stored once, every partition keeps its order, and no record with
    /// `mayBeStored: false` is stored.
    @Test(.slow, arguments: 0..<40)
    func exactlyOnceThroughAnyFaults(_ seed: UInt64) throws {
        var random = SplitMix64(seed: seed)
        let cluster = FakeCluster(partitions: 3)
        let harness = try ProducerHarness(cluster) {
            $0.batchRecords = Int.random(in: 1...4, using: &random)
            $0.deliveryTimeout = .milliseconds(60_000_000)
        }
        var sent: [[UInt64]] = [[], [], []]
        for number in 0..<200 {
            let partition = Int.random(in: 0..<3, using: &random)
            sent[partition].append(UInt64(number))
            disturb(harness, refusing: seed % 2 == 1, &random)
            harness.send("\(number)", partition: Int32(partition))
        }
        cluster.down = []
        harness.network.holdsAnswers = false
        harness.flush()
        #expect(harness.reportCount == 200 && harness.outcomes.count == 200)
        for partition in 0..<3 {
            let stored = try cluster.values("t", partition).map { UInt64($0) }
            let expected = sent[partition].filter { ticket in
                switch harness.outcomes[ticket] {
                case .failed(_, _, mayBeStored: false): false
                case .failed(_, _, mayBeStored: true): stored.contains(ticket)
                default: true
                }
            }
            #expect(stored == expected)
        }
        let failures = harness.outcomes.values.count { if case .failed = $0 { true } else { false } }
        #expect(seed % 2 == 1 || failures == 0)
    }

    private func disturb(_ harness: ProducerHarness, refusing: Bool, _ random: inout SplitMix64) {
        let cluster = harness.cluster
        switch Int.random(in: 0..<20, using: &random) {
        case 0: cluster.faults.append(.hangUpBefore)
        case 1: cluster.faults.append(.hangUpAfter)
        case 2: cluster.faults.append(.silenceAfter)
        case 3: cluster.faults.append(.code(.notEnoughReplicas))
        case 4: cluster.faults.append(.codeAfter(.requestTimedOut))
        case 5: cluster.moveLeader(to: Int32.random(in: 1...3, using: &random))
        case 6: cluster.faults.append(.notLeader(hint: Bool.random(using: &random)))
        case 7: cluster.faults.append(refusing ? .code(.messageTooLarge) : .none)
        case 8: harness.network.holdsAnswers.toggle()
        case 9:
            let node = Int32.random(in: 1...3, using: &random)
            cluster.down = cluster.down.isEmpty ? [node] : []
            if node == cluster.leader { cluster.moveLeader(to: node % 3 + 1) }
        case 10: harness.advance(.milliseconds(5))
        case 11: harness.advance(.nanoseconds(UInt64.random(in: 0...300_000_000, using: &random)))
        default: break
        }
    }
}
