import HoldfastAccess
import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastOperations
import HoldfastRecords
import Testing

/// Tests the table of the permissions that commands need, and `Proposer.submit`, which asks it.
struct CommandPermissionTests {
    private typealias Row = (command: Command, needed: [Permission])

    private let access: AccessCluster
    private let a: PartitionKey
    private let b: PartitionKey

    init() throws {
        access = try AccessCluster()
        (a, b) = (try access.key("a"), try access.key("b"))
    }

    private func refusal(of command: Command, for permissions: Permissions) -> BrokerError? {
        do { try permissions.require(command) } catch { return error }
        return nil
    }

    private func creation(of name: ByteString) -> Command {
        .topics(.create(name: name, id: access.hub.topics.makeID(), partitionCount: 1, configs: []))
    }

    /// The commands that clients may cause, each with the permissions that it needs.
    private var table: [Row] {
        // This id has no owner.
        let producer = ProducerIdentity(id: .max, epoch: 0)
        let offsets = [a, b].map { CommittedOffset(key: $0, offset: 1) }
        let (reading, writing) = (
            [Permission(.read, .topic, "a"), Permission(.read, .topic, "b")],
            [Permission(.write, .topic, "a"), Permission(.write, .topic, "b")]
        )
        let (member, deleter) = (Permission(.read, .group, "g"), Permission(.delete, .group, "g"))
        let writer = Permission(.write, .transactionalID, "x")
        let end = TransactionEnd(name: "x", producer: producer, commits: true, next: .keep)
        let start = SubscriptionCommand.start(group: "g", topic: a.topic, .kafka, offsets: [0], resets: false)
        var rows: [Row] = []
        func add(_ command: Command, _ needed: [Permission]) { rows.append((command, needed)) }
        add(creation(of: "c"), [Permission(.create, .topic, "c")])
        add(creation(of: "c"), [Permission(.create, .cluster)])
        add(.topics(.delete(a.topic)), [Permission(.delete, .topic, "a")])
        add(.topics(.addPartitions(topic: a.topic, total: 2)), [Permission(.alter, .topic, "a")])
        add(
            .topics(.configure(topic: a.topic, changes: [], replacesAll: true)),
            [Permission(.alterConfigs, .topic, "a")])
        add(.records(.delete(a, before: 0)), [Permission(.delete, .topic, "a")])
        add(.producers(.allocate(bumping: nil)), [Permission(.idempotentWrite, .cluster)])
        add(.transactions(.initialize(name: "x", timeoutMilliseconds: 1000, expected: nil)), [writer])
        add(.transactions(.add(name: "x", producer: producer, partitions: [a, b], group: nil)), [writer] + writing)
        add(.transactions(.add(name: "x", producer: producer, partitions: [], group: "g")), [writer, member])
        add(
            .transactions(.addOffsets(name: "x", producer: producer, group: "g", offsets: offsets)),
            [writer, member] + reading)
        add(.transactions(.end(end)), [writer])
        add(.offsets(.commit(group: "g", offsets: offsets)), [member] + reading)
        add(.offsets(.delete(group: "g", keys: [a, b])), [deleter] + reading)
        add(.groups(.delete("g")), [deleter])
        add(.groups(.lock(group: "g", client: "c", taken: [a, b], released: [])), [member] + reading)
        let starts = [a, b].map { GroupStart(key: $0, offset: 0, partitionCount: 1) }
        add(.groups(.begin(group: "g", starts: starts)), [member] + reading)
        add(.records(.checkpointImport([])), [Permission(.clusterAction, .cluster, AclResource.clusterName)])
        add(.subscriptions(start), [member, reading[0]])
        add(.subscriptions(.delete(group: "g", topics: [a.topic, b.topic])), [deleter] + reading)
        add(.access(.add([])), [Permission(.alter, .cluster)])
        add(.access(.remove([])), [Permission(.alter, .cluster)])
        add(.access(.setCredential(user: "u", .sha256, nil)), [Permission(.alter, .cluster)])
        add(.access(.setAccessKey(user: "u", secret: nil)), [Permission(.alter, .cluster)])
        add(
            .rateQuotas(.set(RateQuotaEntity(user: .standard, client: nil), changes: [])),
            [Permission(.alterConfigs, .cluster)])
        add(.configuration(.set(.brokers, changes: [], replacesAll: true)), [Permission(.alterConfigs, .cluster)])
        add(.configuration(.set(.group("g"), changes: [], replacesAll: true)), [Permission(.alterConfigs, .group, "g")])
        return rows
    }

    @Test func eachCommandNeedsExactlyItsPermissions() throws {
        for (number, row) in table.enumerated() {
            let permissions = try access.allow(ByteString("user-\(number)"), row.needed)
            #expect(refusal(of: row.command, for: permissions) == nil, "\(row.command)")
            for (position, missing) in row.needed.enumerated() {
                var others = row.needed
                others.remove(at: position)
                let lesser = try access.allow(ByteString("user-\(number)-\(position)"), others)
                var type = missing.resource.type
                // The permission on the cluster is only a substitute here.
                if missing.operation == .create { type = .topic }
                #expect(refusal(of: row.command, for: lesser) == .notAllowed(type), "\(row.command) without \(missing)")
            }
        }
    }

    @Test func aWriterOfAnyTopicGetsAProducerID() throws {
        let permissions = try access.allow("ann", [Permission(.write, .topic, "b")])
        #expect(refusal(of: .producers(.allocate(bumping: nil)), for: permissions) == nil)
    }

    @Test func notEvenASuperUserMakesTheCommandsOfNodes() {
        let commands: [Command] = [
            .topics(.addSources(topic: a.topic, names: ["b"])), .producers(.expire(before: 1)),
            .transactions(.expire(before: 1)), .transactions(.evict(names: ["a"], keeping: 0)),
            .offsets(.expire(before: 1)),
            .groups(.store(GroupGeneration(group: "g"))), .accounts(.delete(user: "u")),
            .imports(.setPolicies("/", [])), .clock(.confirm(1)), .queues(.declareInternal("q")),
            .routing(.delete(QueueName(host: "/", name: "e"), ifUnused: false)), .virtualHosts(.beginDeletion("v")),
            .accounts(.setGroups(user: "oauth:u", UserGroups(["g"]))), .backups(.resumeExpiry),
        ]
        let root = access.permissions(of: "root")
        #expect(table.allSatisfy { refusal(of: $0.command, for: root) == nil })
        for command in commands {
            #expect(refusal(of: command, for: root) == .notAllowed(.cluster), "\(command)")
            #expect(refusal(of: command, for: access.hub.authorizer.nodePermissions) == nil, "\(command)")
        }
    }

    @Test func eachWriterOfATransactionalIDEndsItsTransaction() throws {
        let writer = Permission(.write, .transactionalID, "x")
        let (ann, bob) = (try access.allow("ann", [writer]), try access.allow("bob", [writer]))
        let begin = Command.transactions(.initialize(name: "x", timeoutMilliseconds: 60_000, expected: nil))
        #expect(try access.submit([begin], for: ann) == [nil])
        let producer = try #require(access.hub.broker.transaction(named: "x")).producer
        let end = Command.transactions(.end(TransactionEnd(name: "x", producer: producer, commits: true, next: .keep)))
        #expect(refusal(of: end, for: ann) == nil)
        #expect(refusal(of: end, for: bob) == nil)
        #expect(refusal(of: end, for: try access.allow("eve", [])) == .notAllowed(.transactionalID))
    }

    @Test func onlyTheAllowedCommandsOfARequestAreProposed() throws {
        let permissions = try access.allow("ann", [Permission(.create, .topic, "c"), Permission(.delete, .topic, "b")])
        let commands: [Command] = [
            .topics(.delete(a.topic)), creation(of: "c"), .backups(.resumeExpiry), .topics(.delete(b.topic)),
        ]
        let errors = try access.submit(commands, for: permissions)
        #expect(errors == [.refused(.notAllowed(.topic)), nil, .refused(.notAllowed(.cluster)), nil])
        #expect(access.hub.broker.topics.map(\.name).sorted() == ["a", "c"])
        #expect(access.hub.authorizer.refusalCount == 1)
    }

    @Test func aDenialHoldsForPermissionsThatWereMadeBeforeIt() throws {
        let permissions = try access.allow("ann", [Permission(.delete, .topic, "a")])
        #expect(refusal(of: .topics(.delete(a.topic)), for: permissions) == nil)
        try access.deny("ann", Permission(.delete, .topic, "a"))
        #expect(try access.submit([.topics(.delete(a.topic))], for: permissions) == [.refused(.notAllowed(.topic))])
    }

    @Test func onlyANodeNamesAnotherOwner() throws {
        let node = access.hub.authorizer.nodePermissions
        for (name, permissions, owner) in [("x", access.permissions(of: "root"), "root"), ("y", node, "bob")] {
            let begin = TransactionCommand.initialize(name: ByteString(name), timeoutMilliseconds: 1000, expected: nil)
            #expect(try access.submit([.transactions(begin)], for: permissions, by: .user("bob")) == [nil])
            #expect(access.hub.broker.transaction(named: ByteString(name))?.owner == .user(ByteString(owner)))
        }
    }
}
