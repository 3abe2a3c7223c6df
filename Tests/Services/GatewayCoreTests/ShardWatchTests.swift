import HoldfastBytes
import HoldfastNode
import HoldfastPorts
import Testing

@testable import HoldfastGatewayCore

/// Shard 1 has the nodes a, b and c. The watch begins at a.
struct ShardWatchTests {
    private var watch = ShardWatch(.init(shard: 1, addresses: ["a", "b", "c"]), first: 0, now: .zero)
    private var now = Instant.zero

    private static func answer(
        term: UInt64 = 2, leader: UInt32? = 1, index: UInt64 = 10, topics names: [ByteString] = ["t"]
    ) -> ShardAnswer {
        let topics = ShardTopics(names.map { ShardTopic(name: $0, partitionCount: 4) })
        let listeners = [ListenerAddress("rocketmq", Endpoint(host: "a", port: 1))]
        let status = ShardStatus(
            shard: 1, cluster: ClusterID(high: 1, low: 2), term: term, leader: leader.map { NodeID($0) },
            voters: [.init(id: NodeID(1), works: true, listeners: listeners)], listed: [0, 1, 15], reachable: [0],
            topicsDigest: topics.digest)
        return ShardAnswer(status: status, index: index, topics: topics)
    }

    /// Lets time pass, and returns the nodes that are called. A star marks a request that waits for a change.
    private mutating func calls(after milliseconds: Int = 50) -> [String] {
        now = now + .milliseconds(milliseconds)
        let addresses = watch.addresses
        return watch.takeCalls(now: now).map { addresses[$0.target] + ($0.query.seen == nil ? "" : "*") }
    }

    private mutating func give(_ answer: ShardAnswer = Self.answer(), from target: Int) {
        watch.onAnswer(.success(answer.encoded), from: target, now: now)
    }

    /// Lets all nodes answer their first calls, and makes the first pending request.
    private mutating func begin() {
        let first = calls()
        for target in 0..<3 { give(from: target) }
        let second = calls()
        #expect(first == ["a", "b", "c"] && second == ["a*"])
    }

    @Test mutating func oneRequestWaitsAndTheOtherNodesAreProbed() {
        begin()
        var made: [String] = []
        for _ in 0..<10 {
            made += calls(after: 950)
            give(from: 0)
            made += calls()
        }
        #expect(made.filter { $0 != "a*" } == ["b", "c"] && made.count == 12)
        #expect(watch.status == Self.answer().status && watch.topics["t"]?.partitionCount == 4)
    }

    /// Schedule 6: node a is cut off, and still names its old leader.
    @Test mutating func theHighestTermCountsAndTheCallerMovesOn() {
        _ = calls()
        give(Self.answer(term: 3, leader: 2), from: 1)
        give(Self.answer(term: 2, leader: 1), from: 0)
        let next = calls()
        #expect(watch.status?.leader == NodeID(2) && next == ["b"])
    }

    @Test mutating func aNodeThatIsBehindHidesNoTopic() {
        begin()
        give(Self.answer(index: 9, topics: []), from: 0)
        let next = calls()
        #expect(watch.topics["t"] != nil && next == ["b"])
    }

    @Test mutating func aHangingNodeLeavesItsShardReachable() {
        begin()
        let early = calls(after: 1950)
        let late = calls()
        #expect(early == [] && late == ["b"])
        give(from: 1)
        let next = calls(after: 4000)
        #expect(watch.works(now: now) && next == ["b*"])
    }

    @Test mutating func statusesWithoutALeaderLeaveTheShardUnreachable() {
        begin()
        for second in 1...5 {
            for target in 0..<3 { give(Self.answer(leader: nil, topics: []), from: target) }
            _ = calls(after: 1000)
            #expect(watch.isUnreachable(now: now) == (second == 5))
        }
        #expect(watch.topics["t"] != nil && watch.refusal == nil)
    }

    @Test mutating func aLateAnswerLeavesTheShardUnreachable() {
        begin()
        _ = calls(after: 8000)
        give(from: 0)
        #expect(watch.isUnreachable(now: now))
    }

    @Test mutating func aRestoredShardCountsAgainAfterHalfAMinute() {
        _ = calls()
        for target in 0..<3 { give(from: target) }
        _ = calls(after: 30_000)
        give(Self.answer(term: 1, index: 1), from: 0)
        #expect(watch.works(now: now) && watch.status?.term == 1)
    }

    @Test mutating func anAnswerWithoutTopicsCountsOnlyForTheSameTopics() {
        begin()
        var same = Self.answer(term: 3)
        var other = Self.answer(term: 4, topics: ["u"])
        same.topics = nil
        other.topics = nil
        give(same, from: 0)
        _ = calls()
        give(other, from: 0)
        #expect(watch.status?.term == 3 && watch.topics.all.map(\.name) == ["t"])
    }

    @Test(arguments: [false, true]) mutating func anotherNumberOrClusterIsRefusedUntilItsNodeIsRight(isNumber: Bool) {
        begin()
        var wrong = Self.answer(term: 9)
        if isNumber { wrong.status.shard = 2 } else { wrong.status.cluster = ClusterID(high: 3, low: 4) }
        give(wrong, from: 0)
        _ = calls()
        give(from: 1)
        #expect(watch.status?.term == 2 && watch.refusal?.hasPrefix("a: it ") == true)
        _ = calls(after: 10_000)
        give(from: 0)
        #expect(watch.refusal == nil)
    }

    @Test func damagedAnswersAreRefusedOrDecoded() throws {
        let bytes = Self.answer().encoded
        for length in 0..<bytes.count {
            #expect(throws: DecodeError.self) { try ShardAnswer(decoding: bytes.slice(0, length)) }
        }
        for position in 0..<bytes.count {
            var damaged = bytes.array
            damaged[position] ^= 0xff
            var watch = self.watch
            _ = watch.takeCalls(now: now)
            watch.onAnswer(.success(ByteSlice(damaged)), from: 0, now: now)
            #expect(watch.status == nil || watch.topics.all == [ShardTopic(name: "t", partitionCount: 4)])
        }
    }
}
