import HoldfastBytes
import HoldfastNode
import HoldfastPorts
import HoldfastSimulatedIO
import HoldfastSimulator
import HoldfastTestSupport

@testable import HoldfastBootstrap

extension FuzzTarget {
    /// Input: the id of an empty node, then a list of frames. Each is a byte for its sender and its kind, then the
    /// counted bytes.
    static let bootstrap = FuzzTarget(
        "bootstrap", "inquiries and answers between empty nodes; a decision never changes",
        seeds: {
            let plan = FormatPlan(cluster: newCluster, initialVoters: [NodeID(1): 7, NodeID(2): 7])
            let empty = Answer.empty(ticket: 8, peers: initialVoters)
            let scripts: [[(choice: UInt8, answer: Answer, round: UInt64)]] = [
                [(1, empty, 2), (2, empty, 2), (1, empty, 3), (2, empty, 3)], [(4, empty, 9), (8, empty, 2)],
                [(2, .formatted(plan, .notLeader(advice: "Wait.")), 2)], [(2, .formatted(plan, .idInUse), 2)],
                [(2, .formatted(FormatPlan(cluster: newCluster, initialVoters: [:]), .open), 2)],
            ]
            return scripts.flatMap { script in
                let frames = script.flatMap { [ByteSlice([$0.choice]), $0.answer.encoded(round: $0.round).counted] }
                return [0, 1].map { (node: UInt8) in ByteSlice.joined([ByteSlice([node])] + frames) }
            }
        },
        run: { input in
            var choices = ByteReader(input)
            var node = EmptyNode(
                initialVoters[choices.choice() % 3], peers: initialVoters, ticket: 7, newCluster: newCluster)
            while !choices.isAtEnd {
                let (choice, frame, plan) = (choices.choice(), choices.counted(), node.plan)
                let peer = NodeID(UInt32(choice & 3 + 1))
                if choice & 4 == 0 {
                    _ = accepted { try node.onAnswer(frame, from: peer) }
                } else if let answer = node.onInquiry(frame, from: peer) {
                    require(
                        try Answer(decoding: answer) == .empty(ticket: 7, peers: initialVoters), "the node is empty")
                }
                if choice & 8 != 0 { node.onDisconnected(peer) }
                require(plan == nil || plan == node.plan, "a decision never changes")
                guard let answer = accepted({ try Answer(decoding: frame) }) else { continue }
                require(try Answer(decoding: answer.encoded(round: 0)) == answer, "\(answer) survives encoding")
            }
            _ = node.reason
        })

    /// Input: a list of requests of node 2, each with its length in front.
    static let joinRequest = FuzzTarget(
        "join-request", "requests of a new node to the leader, which must be able to start again",
        maximumLength: 256, budget: .node,
        seeds: {
            // The log cannot hold the last three addresses.
            [("node", 7001), ("node", 0), ("", 7001), (String(repeating: "a", count: 256), 7001)].map { host, port in
                ByteWriter.bytes {
                    $0.uint32(2)
                    $0.uint64(5)
                    $0.uint8(1)
                    $0.uint16(UInt16(port))
                    $0.bytes(ByteSlice(utf8: host).counted)
                }.counted
            }
        },
        run: { input in
            var settings = NodeSettings()
            settings.log.segmentBytes = 16 << 10
            let cluster = try SimulatedCluster(count: 1, seed: 7, settings: settings)
            let (leader, other) = (cluster.member(1), try cluster.addMachine())
            guard cluster.run(until: { cluster.leader != nil }), let node = leader.node else {
                throw TestError("no leader was elected")
            }
            let joining = Joining(node, plan: nil, address: nil)
            var choices = ByteReader(input)
            while !choices.isAtEnd {
                let (request, deadline) = (choices.counted(), node.clock.now + .seconds(1))
                let router = other.node?.router
                _ = router?.forward(request, to: leader.id, on: Joining.protocolID, deadline: deadline) { _ in }
                cluster.run(milliseconds: 20)
                _ = joining.onInquiry(request, from: other.id)
            }
            require(leader.fault == nil, "no request stops a node: \(String(describing: leader.fault))")
            cluster.crash(leader, losesPower: false)
            try cluster.start(leader)
            for member in cluster.members where member.node != nil { cluster.crash(member, losesPower: false) }
        })

    private static let initialVoters = [NodeID(1), NodeID(2), NodeID(3)]
    /// Its low half is the first round of an empty node.
    private static let newCluster = ClusterID(high: 1, low: 2)
}
