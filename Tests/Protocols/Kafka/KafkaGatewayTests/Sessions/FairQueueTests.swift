import HoldfastOperations
import HoldfastTestTiers
import Testing

@testable import HoldfastGatewayCore
@testable import HoldfastKafkaGateway

/// Long work for clients: one piece at a time, each client in turn.
struct FairQueueTests {
    @Test func clientsTakeTurns() throws {
        let cluster = try TestCluster.ready()
        let turns = FairQueue()
        let clients = try (0..<3).map { _ in try cluster.connect() }
        var order: [String] = []
        var ends: [() -> Void] = []
        for (name, client, count) in [("a", clients[0], 4), ("b", clients[1], 2), ("c", clients[2], 1)] {
            for number in 0..<count {
                turns.add(client.link) { done in
                    order.append("\(name)\(number)")
                    ends.append(done)
                }
            }
        }
        #expect(order == ["a0"], "the other pieces wait until the first one is done")
        while !ends.isEmpty { ends.removeFirst()() }
        #expect(order == ["a0", "a1", "b0", "c0", "a2", "b1", "a3"])
    }

    @Test func workOfDisconnectedClientsIsDropped() throws {
        let cluster = try TestCluster.ready()
        let turns = FairQueue()
        var begun: [Int] = []
        var ends: [() -> Void] = []
        for number in 0..<10 {
            let client = try cluster.connect()
            turns.add(client.link) { done in
                begun.append(number)
                ends.append(done)
            }
            if number % 5 != 4 { client.disconnect() }
        }
        while !ends.isEmpty { ends.removeFirst()() }
        // The first piece began before its client disconnected.
        #expect(begun == [0, 4, 9])
    }

    /// Nested calls for so many pieces would overflow the stack.
    @Test(.slow) func piecesThatEndAtOnceAreNotNested() throws {
        let cluster = try TestCluster.ready()
        let turns = FairQueue()
        let client = try cluster.connect()
        var first: (() -> Void)?
        var count = 0
        turns.add(client.link) { first = $0 }
        for _ in 0..<50_000 {
            turns.add(client.link) { done in
                count += 1
                done()
            }
        }
        first?()
        #expect(count == 50_000)
    }

    @Test func workOfDisconnectedClientsDoesNotPileUp() throws {
        let cluster = try TestCluster.ready()
        let turns = FairQueue()
        turns.add(try cluster.connect().link) { _ in }
        for _ in 0..<500 {
            let client = try cluster.connect()
            turns.add(client.link) { $0() }
            client.disconnect()
        }
        #expect(turns.count <= 64)
    }
}
