import HoldfastBytes
import HoldfastNode
import HoldfastPorts
import HoldfastSimulator
import Testing

@testable import HoldfastGatewayCore
@testable import HoldfastLeaderProxy

struct RelayTests {
    private let nodes: ProxyCluster
    private let leader: Machine
    private let follower: Machine
    /// The leader's end of the follower's channel for calls.
    private let caller: CallingNode

    init() throws {
        nodes = try ProxyCluster()
        (leader, follower) = (try nodes.leader(), try nodes.follower())
        caller = nodes.hub(leader).proxy.callers[0]
        nodes.cluster.settle()
    }

    private var notifications: [String] { nodes.gateway(follower).events.filter { $0.hasPrefix("notification") } }

    @Test func aStreamSendsOneWindowAndThenWaitsForCredit() {
        let text = String(repeating: "x", count: 3 * caller.pipe.window)
        caller.notify(Note(text))
        leader.endTurn()
        #expect(caller.pipe.backlogBytes / caller.pipe.window == 2)
        nodes.cluster.settle()
        #expect(notifications == ["notification " + text])
    }

    @Test func bytesWaitWhileTheLinkIsFull() throws {
        let transport = try #require(leader.node?.transport as? SimulatedTransport)
        transport.maximumClientFrame = 0
        caller.notify(Note("1"))
        nodes.cluster.run(milliseconds: 100)
        #expect(notifications.isEmpty)
        transport.maximumClientFrame = .max
        nodes.cluster.run(milliseconds: 10)
        #expect(notifications == ["notification 1"])
    }

    /// The second of three frames is overtaken, lost, or preceded by a repetition.
    @Test(arguments: [[0, 2, 1], [0, 2], [0, 0, 1, 2]]) func aStreamEndsAtAFrameOutOfOrder(order: [Int]) throws {
        for number in 1...3 {
            caller.notify(Note("\(number)"))
            leader.endTurn()
        }
        try #require(nodes.cluster.network.framesInFlight == 3)
        nodes.cluster.network.rearrange(order)
        nodes.cluster.settle()
        #expect(notifications == ["notification 1"] && !caller.isOpen)
    }

    @Test func positionsWrapAround() { #expect(RelayPosition(rawValue: .max).next == .first) }
}
