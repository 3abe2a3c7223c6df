import HoldfastBytes
import HoldfastNode
import HoldfastOperations
import HoldfastTestGateways
import Testing

@testable import HoldfastGatewayCore
@testable import HoldfastLeaderProxy

struct DeadlineTests {
    /// Schedule 9 of "The way to the leader". The requests are in the link while their deadline passes.
    @Test(arguments: [400, 500] as [UInt64]) func theLeaderBeginsNothingAfterItsDeadline(milliseconds: UInt64) throws {
        let nodes = try ProxyCluster()
        let (leader, follower) = (try nodes.leader(), try nodes.follower())
        nodes.append("a", at: follower)
        try nodes.result("a")
        let hub = nodes.hub(follower)
        nodes.append("slow", at: follower, timeout: 500)
        nodes.append("patient", at: follower, timeout: nil)
        hub.proxy.call(Note("call"), deadline: hub.now + .milliseconds(500)) { _ in }
        follower.endTurn()
        nodes.cluster.clock.advance(milliseconds: milliseconds)
        nodes.cluster.settle()
        try nodes.result("patient")
        let isLate = milliseconds == 500
        #expect(try nodes.stored() == (isLate ? ["a", "patient"] : ["a", "slow", "patient"]))
        #expect(nodes.gateway(leader).events.contains("call") == !isLate)
        #expect(nodes.hub(leader).metrics.lateRequests == (isLate ? 2 : 0))
    }

    @Test func afterALateBatchOnlyAppendsWithTimeLeftAreSentAgain() throws {
        let nodes = try ProxyCluster()
        let follower = try nodes.follower()
        nodes.append("a", at: follower)
        try nodes.result("a")
        for timeout in [100, 600, 2_000] { nodes.append("\(timeout)", at: follower, timeout: timeout) }
        follower.endTurn()
        nodes.cluster.clock.advance(milliseconds: 200)
        nodes.cluster.settle()
        #expect(nodes.results["600"] == .failure(.timedOut))
        #expect(try nodes.result("2000") == .success(1))
    }
}
