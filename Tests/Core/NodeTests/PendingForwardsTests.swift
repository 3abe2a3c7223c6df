import HoldfastBytes
import HoldfastLogStore
import HoldfastPorts
import HoldfastTestCluster
import HoldfastTestTiers
import Testing

@testable import HoldfastNode
@testable import HoldfastReplication
@testable import HoldfastTestRigs

/// Requests that a node passes on to the leader.
struct ForwardsTests {
    private let leader = NodeID(1)

    @Test func anAnswerGoesToTheRequestItBelongsTo() {
        var forwards = PendingForwards(first: .max)
        var answers: [Int] = []
        let first = forwards.add(peer: leader, deadline: .zero + .nanoseconds(5)) { _ in answers.append(1) }
        let second = forwards.add(peer: leader, deadline: .zero + .nanoseconds(9)) { _ in answers.append(2) }
        #expect(forwards.take(id: second, from: NodeID(2)) == nil, "not the one that was asked")
        forwards.take(id: second, from: leader)?(.empty)
        forwards.take(id: second, from: leader)?(.empty)
        for answer in forwards.takeExpired(now: .zero + .nanoseconds(5)) { answer(nil) }
        #expect(answers == [2, 1] && forwards.take(id: first, from: leader) == nil)
    }

    /// A frame that is too large would reset the link, which also carries the heartbeats.
    @Test(.slow) func aFrameThatIsTooLargeForTheLinkIsNotSent() throws {
        let cluster = try SimulatedCluster(count: 3, seed: 6, settings: NodeSettings())
        #expect(cluster.run(until: { cluster.leader?.node?.replica.isLeader ?? false }))
        let leading = try #require(cluster.leader?.node)
        let follower = try #require(cluster.members.first { $0.id != cluster.leader?.id }?.node)
        leading.router.serve(.kafka) { request, answer in answer(request) }
        let transports = try [leading, follower].map { try #require($0.transport as? SimulatedTransport) }
        var answers: [Int?] = []
        let ask = { (bytes: Int) in
            let request = ByteSlice([UInt8](repeating: 1, count: bytes))
            return follower.router.forward(request, to: leading.identity.node, on: .kafka, deadline: .distantFuture) {
                answers.append($0?.count)
            }
        }
        transports[0].maximumClientFrame = 10
        transports[1].maximumClientFrame = 20
        #expect(ask(10) && ask(11) && !ask(21))
        #expect(cluster.run(until: { answers.count == 2 }))
        #expect(answers == [10, 0])
    }

    /// Simulator seed 4017: a client got the answer to a request that another client had sent to the process before.
    @Test func requestNumbersDifferFromThoseOfTheProcessBefore() throws {
        var settings = NodeSettings()
        settings.log.segmentBytes = 16 << 10
        let cluster = try SimulatedCluster(count: 3, seed: 5, settings: settings)
        #expect(cluster.run(until: { cluster.leader != nil }))
        let follower = try #require(cluster.members.first { $0.id != cluster.leader?.id })
        let deadline = try #require(follower.node?.clock.now) + .seconds(1)
        let before = try #require(follower.node?.router.forwards.add(peer: leader, deadline: deadline) { _ in })
        try cluster.restart(follower)
        let after = follower.node?.router.forwards.add(peer: leader, deadline: deadline) { _ in }
        #expect(after != before)
    }
}
