import HoldfastBytes
import HoldfastNode
import HoldfastPorts
import HoldfastTestGateways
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

    @Test func aLongRoundTripWidensTheWindow() {
        let window = caller.pipe.window
        caller.notify(Note(String(repeating: "x", count: window / 2)))
        leader.endTurn()
        // The frames stay in the network while the clock moves.
        nodes.cluster.clock.advance(milliseconds: 40)
        nodes.cluster.settle()
        caller.notify(Note(String(repeating: "x", count: 3 * window)))
        leader.endTurn()
        #expect(caller.pipe.backlogBytes == 0)
    }

    @Test func theRoundTripIsTheShortestRecentMeasurement() {
        var timer = RoundTripTimer()
        func measure(_ milliseconds: Int, at start: Int) -> Duration {
            timer.onSent(inFlight: 100, at: .zero + .milliseconds(start))
            for _ in 0..<2 { timer.onArrived(50, at: .zero + .milliseconds(start + milliseconds)) }
            return timer.shortest
        }
        let results = [measure(500, at: 0), measure(1, at: 600), measure(40, at: 1_600), measure(40, at: 2_700)]
        #expect(results == [500, 1, 1, 40].map(Duration.milliseconds))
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
