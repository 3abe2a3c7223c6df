import HoldfastAccess
import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastOperations
import HoldfastRecords
import Testing

/// Tests `Grant`, the operations on partitions that take one, and `BrokerView`.
struct GrantTests {
    private let access: AccessCluster
    private let a: PartitionKey
    private let b: PartitionKey
    private let notAllowed = OperationError.refused(.notAllowed(.topic))

    init() throws {
        access = try AccessCluster()
        (a, b) = (try access.key("a"), try access.key("b"))
    }

    private var hub: GatewayHub { access.hub }

    /// Appends one record, and returns its offset.
    private func append(_ text: String = "one", to key: PartitionKey, with grant: Grant) throws -> Int64 {
        let batch = noteBatch(text, hub)
        return try access.result { hub.partitions.append(batch, to: key, with: grant, level: .quorum, completion: $0) }
            .get().baseOffset
    }

    @Test func aGrantNeedsThePermission() throws {
        let permissions = try access.allow("ann", [Permission(.read, .topic, "a")])
        #expect(permissions.grant(.read, .topic, "a")?.topic == a.topic)
        #expect(permissions.grant(.write, .topic, "a") == nil && permissions.grant(.read, onTopic: b.topic) == nil)
        #expect(hub.authorizer.refusalCount == 2)
    }

    @Test func aGrantHoldsForOneOperationOnOneResource() throws {
        let root = access.permissions(of: "root")
        let (topic, group) = (
            try #require(root.grant(.read, .topic, "a")), try #require(root.grant(.read, .group, "a"))
        )
        #expect(topic.refusal(.read, onTopic: a.topic) == nil && group.refusal(.read, onGroup: "a") == nil)
        #expect(topic.refusal(.read, onTopic: b.topic) == .notAllowed(.topic))
        #expect(topic.refusal(.write, onTopic: a.topic) == .notAllowed(.topic))
        #expect(group.refusal(.read, onTopic: a.topic) == .notAllowed(.topic))
        #expect(group.refusal(.read, onGroup: "b") == .notAllowed(.group))
        #expect(group.refusal(.delete, onGroup: "a") == .notAllowed(.group))
        #expect(topic.refusal(.read, onGroup: "a") == .notAllowed(.group))
    }

    @Test func aGrantHoldsForATopicThatIsCreatedLater() throws {
        let grant = try #require(try access.allow("ann", [Permission(.write, .topic, "c")]).grant(.write, .topic, "c"))
        try access.run(try hub.topics.planCreation("c", partitions: 1, configs: []).command)
        #expect(try append(to: try access.key("c"), with: grant) == 0)
    }

    @Test func anAppendNeedsAValidGrantToWriteToItsTopic() throws {
        let permissions = try access.allow("ann", [Permission(.all, .topic, "a"), Permission(.all, .topic, "b")])
        let writing = try #require(permissions.grant(.write, .topic, "a"))
        let reading = try #require(permissions.grant(.read, .topic, "a"))
        #expect(throws: notAllowed) { try append(to: b, with: writing) }
        #expect(throws: notAllowed) { try append(to: a, with: reading) }
        try access.deny("ann", Permission(.write, .topic, "b"))
        #expect(try append(to: a, with: writing) == 0)
        try access.deny("ann", Permission(.write, .topic, "a"))
        #expect(throws: notAllowed) { try append(to: a, with: writing) }
        #expect([a, b].map { hub.broker.partition($0)?.endOffset } == [1, 0])
    }

    @Test func anAppendIsChargedToTheQuotaOfItsGrant() throws {
        let change = RateQuotaChange(kind: .producerByteRate, bits: 100.0.bitPattern)
        try access.run(.rateQuotas(.set(RateQuotaEntity(user: .standard, client: nil), changes: [change])))
        let grant = try #require(try access.allow("ann", [Permission(.write, .topic, "a")]).grant(.write, .topic, "a"))
        // The burst is 1000 bytes, so a record that is charged twice would exceed it.
        let text = String(repeating: "x", count: 600)
        #expect(try append(text, to: a, with: grant) == 0)
        #expect(!hub.rateQuotas.isUsedUp(.producerByteRate, of: "ann"))
        #expect(try append(text, to: a, with: grant) == 1)
        #expect(
            hub.rateQuotas.isUsedUp(.producerByteRate, of: "ann")
                && !hub.rateQuotas.isUsedUp(.producerByteRate, of: "bob"))
    }

    @Test func aSearchByTimeNeedsAValidGrantToRead() throws {
        let permissions = try access.allow("ann", [Permission(.all, .topic, "a")])
        #expect(try append(to: a, with: try #require(permissions.grant(.write, .topic, "a"))) == 0)
        let grant = try #require(permissions.grant(.read, .topic, "a"))
        func search(_ key: PartitionKey) throws -> Result<Int64?, OperationError> {
            try access.result { hub.partitions.findOffset(in: key, at: 0, with: grant, completion: $0) }
        }
        #expect(try search(a) == .success(0))
        #expect(try search(b) == .failure(notAllowed))
        try access.deny("ann", Permission(.read, .topic, "a"))
        #expect(try search(a) == .failure(notAllowed))
    }

    @Test(arguments: [true, false])
    func aGrantByAVirtualHostPermissionEndsWithItOrWithADenial(isDenied: Bool) throws {
        let name = QueueName(host: "/", name: "jobs")
        let queue = QueueDeclaration(name: name, isDurable: true, isAutoDelete: false, arguments: [:])
        try access.run(.queues(.declare(queue, id: hub.topics.makeID())))
        try access.run(.accounts(.set(user: "ann", tags: [], salt: ByteSlice(utf8: "salt"), hash: nil)))
        try access.run(.accounts(.setPermission(.init(user: "ann", host: "/", configure: "", write: "", read: ".*"))))
        let (permissions, number) = (access.permissions(of: "ann"), try access.key(name.topicName).topic)
        #expect(
            permissions.grant(.read, onTopic: number) == nil && permissions.grant(.write, onTopicOrQueue: number) == nil
        )
        #expect(permissions.grant(.read, onTopicOrQueue: a.topic) == nil)
        let grant = try #require(permissions.grant(.read, onTopicOrQueue: number))
        #expect(grant.refusal(.read, onTopic: number) == nil)
        if isDenied {
            try access.deny("ann", Permission(.read, .topic, name.topicName))
        } else {
            try access.run(.accounts(.deletePermission(user: "ann", host: "/")))
        }
        #expect(grant.refusal(.read, onTopic: number) == .notAllowed(.topic))
    }

    @Test func aRuleShowsOnlyItsOwnVirtualHost() throws {
        let permissions = try access.allow("ann", [Permission(.read, .topic, "red/jobs")])
        #expect(permissions.allowSomething(in: "red") && access.permissions(of: "root").allowSomething(in: "blue"))
        #expect(!permissions.allowSomething(in: "blue") && !permissions.allowSomething(in: "/"))
        #expect(permissions.allowOpening("blue"))
    }

    // MARK: The view

    @Test func theViewHidesTopics() throws {
        let view = try access.allow("ann", [Permission(.alterConfigs, .topic, "a")]).view
        func answers(_ name: ByteString, _ key: PartitionKey) -> [Bool] {
            let number = key.topic
            let ofTopic = [view.topic(named: name) != nil, view.topic(number: number) != nil]
            let ofNames = [view.name(ofTopic: number) != nil, view.topicID(ofTopic: number) != nil]
            let ofKind = [view.isQueue(topic: number) != nil, view.settings(ofTopic: number) != nil]
            let ofPartitions = [view.partitionCount(ofTopic: number) != nil, view.partition(key) != nil]
            return ofTopic + ofNames + ofKind + ofPartitions
        }
        #expect(Set(answers("a", a)) == [true] && Set(answers("b", b)) == [false])
        try access.deny("ann", Permission(.all, .topic, "a"))
        #expect(Set(answers("a", a)) == [false])
    }

    @Test func theViewHidesGroupsAndTransactions() throws {
        for name: ByteString in ["own", "other"] {
            try access.run(.offsets(.commit(group: name, offsets: [CommittedOffset(key: a, offset: 1)])))
            try access.run(.transactions(.initialize(name: name, timeoutMilliseconds: 60_000, expected: nil)))
        }
        let given = [
            Permission(.read, .group, "own"), Permission(.write, .transactionalID, "own"),
            Permission(.read, .topic, "a"),
        ]
        let (view, whole) = (try access.allow("ann", given).view, access.permissions(of: "root").view)
        func answers(_ view: BrokerView, _ name: ByteString) -> Set<Bool> {
            [
                view.group(named: name) != nil, !view.offsets(ofGroup: name).isEmpty,
                view.transaction(named: name) != nil,
            ]
        }
        #expect(answers(view, "own") == [true] && answers(view, "other") == [false])
        #expect(answers(whole, "other") == [true])
    }
}
