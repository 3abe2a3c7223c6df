import HoldfastAccess
import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastLeaderProxy
import HoldfastNode
import HoldfastOperations
import HoldfastPorts
import HoldfastQueues
import HoldfastSimulatedIO
import HoldfastTestGateways
import HoldfastTestTiers
import Testing

/// The users "eve" and "ann" own one topic each. An administrator has given each of them another, "USER-given". Eve's
/// messages must not harm Ann.
struct OwnerTurnTests {
    enum Kind: CaseIterable {
        case plain, delayed, half
    }

    private static let minimumFree: UInt64 = 1 << 20

    private let nodes: ProxyCluster
    private let hub: GatewayHub

    init() throws {
        nodes = try ProxyCluster { ($0.minimumFreeBytes, $0.stepsPerTurn) = (Self.minimumFree, 2_000) }
        hub = nodes.hub(try nodes.leader())
        for user: ByteString in ["eve", "ann"] {
            let permissions = hub.authorizer.nodePermissions
            hub.topics.create(user, partitions: 1, for: permissions, by: .user(user)) { _ in }
            hub.topics.create("\(user)-given", partitions: 1, for: permissions, by: .user("admin")) { _ in }
        }
        nodes.cluster.run(milliseconds: 100)
    }

    private func key(_ user: ByteString) throws -> PartitionKey {
        PartitionKey(topic: try #require(hub.broker.topicNumber(named: user)), partition: 0)
    }

    private func endOffset(_ topic: ByteString) throws -> Int64? { hub.broker.partition(try key(topic))?.endOffset }

    /// Sets the free space above the watermark. The nodes then free some files, so this sets it again.
    private func leave(_ bytes: UInt64) {
        for _ in 0..<3 {
            for disk in nodes.cluster.members.map(\.disk) { disk.capacity = disk.usedBytes + Self.minimumFree + bytes }
            nodes.cluster.run(milliseconds: 500)
        }
    }

    /// Lets each of `users` send one message to its topic, all at once. Returns the errors.
    private func send(
        _ kind: Kind, by users: [ByteString], isGiven: Bool = false, bytes: Int = 1,
        due: DelayOperations.Due = .after(.days(9))
    ) throws -> [OperationError] {
        let record = NewRecord(value: ByteSlice([UInt8](repeating: 0, count: bytes)), timestamp: -1)
        var errors: [OperationError?] = []
        func note<Value>(_ result: Result<Value, OperationError>) {
            if case .failure(let error) = result { errors.append(error) } else { errors.append(nil) }
        }
        for user in users {
            let topic: ByteString = isGiven ? "\(user)-given" : user
            let permissions = hub.clientPermissions(.user(user))
            let (key, grant, deadline) = (try key(topic), hub.nodeGrant(.write, topic), hub.now + .seconds(2))
            switch kind {
            case .plain: hub.proxy.append([record], to: key, with: grant, deadline: deadline) { note($0) }
            case .delayed:
                hub.delays.append(record, to: key, due: due, with: grant, by: permissions, deadline: deadline) {
                    note($0)
                }
            case .half:
                hub.halfMessages.append(
                    record, to: key, producerGroup: "g", transactionID: user, with: grant,
                    by: permissions, deadline: deadline
                ) { note($0) }
            }
        }
        nodes.cluster.settle()
        try #require(nodes.cluster.run(until: { errors.count == users.count }))
        return errors.compactMap { $0 }
    }

    @Test(.slow, arguments: Kind.allCases) func theLargestOwnerIsRefusedUntilItDeletesItsTopic(_ kind: Kind) throws {
        try #require(try send(kind, by: Array(repeating: "eve", count: 20), bytes: 100_000).isEmpty)
        nodes.cluster.run(milliseconds: 500)
        leave(200_000)
        let quotas = hub.replica.diskQuotas
        #expect(quotas.blockedOwners == [.user("eve")] && quotas.isQuotaUsedUp)
        for other in Kind.allCases {
            #expect(try send(other, by: ["eve"]) == [other == .half ? .refused(.queueFull) : .writesBlocked])
            #expect(try send(other, by: ["ann"]).isEmpty)
        }
        hub.topics.delete("eve", for: hub.authorizer.nodePermissions) { #expect($0 == nil) }
        nodes.cluster.run(milliseconds: 1_500)
        #expect(quotas.blockedOwners.isEmpty && quotas.usage[.user("eve")] == 0)
        #expect(hub.pendingCounts.delayed == 1 && hub.pendingCounts.open == 1, "Ann's messages stay")
    }

    @Test(.slow) func aFloodOfAnAdministratorsTopicStopsOnlyThatTopicAndItsSender() throws {
        try #require(try send(.plain, by: Array(repeating: "eve", count: 20), isGiven: true, bytes: 100_000).isEmpty)
        try #require(try send(.delayed, by: ["eve", "eve", "eve"], isGiven: true, bytes: 100_000).isEmpty)
        try #require(try send(.delayed, by: ["eve", "ann"], isGiven: true, due: .after(.seconds(3))).isEmpty)
        leave(370_000)
        for kind in Kind.allCases {
            let refusal: OperationError = kind == .half ? .refused(.queueFull) : .writesBlocked
            #expect(try send(kind, by: ["eve"], isGiven: true) == [refusal])
            #expect(try send(kind, by: ["ann"], isGiven: true).isEmpty)
        }
        nodes.cluster.run(milliseconds: 3_000)
        #expect(try endOffset("eve-given") == 20 && endOffset("ann-given") == 2, "Eve's due message waits")
        leave(1 << 30)
        nodes.cluster.run(milliseconds: 5_000)
        #expect(try endOffset("eve-given") == 21)
    }

    @Test(.slow) func aBurstOfDelayedMessagesMakesNoOtherSenderLate() throws {
        let due = DelayOperations.Due.at(hub.node.clock.wallMilliseconds + 800)
        let users: [ByteString] = Array(repeating: "eve", count: 2_000) + ["ann"]
        try #require(try send(.delayed, by: users, isGiven: true, due: due).isEmpty)
        let (eve, ann, leader) = (try key("eve-given"), try key("ann-given"), try #require(hub.replica.leader))
        func released(_ key: PartitionKey) -> Int64 { leader.admission.endOffset(of: key, hub.broker) ?? 0 }
        for _ in 0..<20_000 where released(ann) == 0 { if !nodes.cluster.step() { nodes.cluster.tick() } }
        #expect(released(ann) == 1 && released(eve) < 1_000)
        nodes.cluster.run(milliseconds: 1_500)
        #expect(released(eve) == 2_000 && hub.pendingCounts.delayed == 0)
    }

    @Test(.slow) func aBurstOfChecksMakesNoOtherSenderLate() throws {
        hub.halfMessages.settings.firstCheck = .seconds(1)
        var checked: [ByteString] = []
        hub.halfMessages.observeChecks { checked.append($0.transactionID) }
        for user: ByteString in ["eve", "ann"] {
            hub.halfMessages.addProducer(group: ProducerGroup("g", of: .user(user)))
        }
        try #require(try send(.half, by: Array(repeating: "eve", count: 100) + ["ann"]).isEmpty)
        try #require(nodes.cluster.run(until: { checked.count == 101 }))
        #expect(checked.prefix(50).contains("ann"))
    }

    @Test(.slow) func theLeaderRemovesTheOffsetsOfADeletedTopicLater() throws {
        let permissions = hub.authorizer.nodePermissions
        hub.topics.create("wide", partitions: 1_000, for: permissions) { _ in }
        nodes.cluster.settle()
        let offsets = [CommittedOffset(key: try key("wide"), offset: 1)]
        hub.submit((0..<30).map { .offsets(.commit(group: "g\($0)", offsets: offsets)) }, for: permissions) { _ in }
        nodes.cluster.settle()
        hub.submit([.topics(.delete(offsets[0].key.topic))], for: permissions) { _ in }
        nodes.cluster.settle()
        #expect(hub.broker.hasOffsetsOfDeletedTopics == true)
        nodes.cluster.run(milliseconds: 200)
        #expect(hub.broker.committedOffsets.map(\.offsets.count) == Array(repeating: 0, count: 30))
    }
}
