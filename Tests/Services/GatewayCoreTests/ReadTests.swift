import HoldfastAccess
import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastNode
import HoldfastOperations
import HoldfastPorts
import HoldfastRecords
import HoldfastTestGateways
import HoldfastTestTiers
import Testing

/// Tests `PartitionOperations.read` with transactions and with a failover.
final class ReadTests {
    private let nodes: NoteCluster
    private let leader: Int
    private let hub: GatewayHub
    private let key: PartitionKey
    private let watches = WatchSet()
    /// Results of the reads that have ended, in order.
    private var results: [String] = []

    init() throws {
        let nodes = try NoteCluster()
        let leader = try nodes.elect()
        let hub = nodes.hubs[leader]
        #expect(nodes.ask("create memo", leader) == "created")
        key = PartitionKey(topic: try #require(hub.broker.topicNumber(named: "memo")), partition: 0)
        self.nodes = nodes
        self.leader = leader
        self.hub = hub
    }

    private func read(_ isolation: IsolationLevel, from offset: Int64 = 0, then next: @escaping () -> Void = {}) {
        hub.partitions.read(
            key, from: offset, maximumBytes: 1 << 20, isolation: isolation, with: hub.nodeGrant(.read, "memo"),
            waitingUntil: hub.now + .seconds(60),
            in: watches
        ) { [self] result in
            switch result {
            case .success(let records): results.append("\(records.batches.count) batches, next \(records.nextOffset)")
            case .failure(let error): results.append("\(error)")
            }
            next()
        }
        nodes.cluster.run(milliseconds: 200)
    }

    private func propose(_ command: TransactionCommand) {
        hub.submit([.transactions(command)], for: hub.authorizer.nodePermissions) { _ in }
        nodes.cluster.run(milliseconds: 200)
    }

    /// Writes one record in a transaction that stays open.
    private func beginTransaction() throws -> ProducerIdentity {
        propose(.initialize(name: "writer", timeoutMilliseconds: 60_000, expected: nil))
        let producer = try #require(hub.broker.transaction(named: "writer")).producer
        propose(.add(name: "writer", producer: producer, partitions: [key], group: nil))
        var batch = RecordBatchBuilder(
            producerId: producer.id, producerEpoch: producer.epoch, baseSequence: 0,
            attributes: RecordBatch.transactionalBit)
        batch.append(key: nil, value: ByteSlice(utf8: "one"), timestamp: hub.node.clock.wallMilliseconds)
        let writing = try #require(hub.authorizer.nodePermissions.grant(.write, .topic, "memo"))
        hub.partitions.append(batch.finish(), to: key, with: writing, level: .quorum) { _ in }
        nodes.cluster.run(milliseconds: 200)
        return producer
    }

    @Test(.slow, arguments: [true, false])
    func aCommittedReadWaitsForTheEndOfATransaction(commits: Bool) throws {
        let producer = try beginTransaction()
        #expect(nodes.ask("produce memo two", leader) == "stored at 1")
        read(.readCommitted)
        #expect(results.isEmpty)
        read(.readUncommitted)
        #expect(results == ["2 batches, next 2"])
        propose(.end(TransactionEnd(name: "writer", producer: producer, commits: commits, next: .keep)))
        read(.readUncommitted)
        read(.readCommitted, from: 2)
        let visible = commits ? 2 : 1
        #expect(results.dropFirst() == ["\(visible) batches, next 3", "3 batches, next 3", "0 batches, next 3"])
    }

    @Test func aReadThatAChangeOfRoleEndsCanWaitAgain() {
        read(.readCommitted) { [self] in
            hub.partitions.read(
                key, from: 0, maximumBytes: 1, isolation: .readCommitted, with: hub.nodeGrant(.read, "memo"),
                waitingUntil: hub.now + .seconds(60),
                in: watches
            ) { [self] _ in results.append("second") }
        }
        hub.onRoleChange()
        #expect(results.isEmpty, "the waits end within the time limit of a turn")
        hub.endTurn()
        #expect(results == ["0 batches, next 0"])
        #expect(nodes.ask("produce memo one", leader) == "stored at 0")
        nodes.cluster.run(milliseconds: 200)
        #expect(results == ["0 batches, next 0", "second"])
    }
}
