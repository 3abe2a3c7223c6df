import HoldfastBroker
import HoldfastBytes
import HoldfastRecords
import HoldfastTestCluster
import HoldfastTestTiers
import Testing

@testable import HoldfastNode
@testable import HoldfastQueues
@testable import HoldfastTestRigs

struct WholeImportTests {
    private let rig: QueueRig
    private let plan: ImportPlan

    init() throws {
        rig = try QueueRig { $0.virtualHosts = ["/"] }
        plan = ImportPlan(try rig.manager, queueCount: 0)
    }

    private func add(queue name: ByteString, _ arguments: FieldTable = [:]) throws {
        let queue = QueueDeclaration(name: rig.name(name), isDurable: true, isAutoDelete: false, arguments: arguments)
        _ = try plan.add(queue)
    }

    private func complete() throws {
        try rig.ask { plan.commit($1) }
        rig.cluster.run(milliseconds: 500)
        let state = try rig.replica.broker.lastImport
        #expect(state.hasSucceeded, "\(state.failure ?? "it is running")")
    }

    @Test func aPermissionFindsItsNewVirtualHost() throws {
        let permission = VirtualHostPermission(user: "u", host: "shop", configure: ".*", write: ".*", read: ".*")
        _ = try plan.add(host: "shop", nil)
        _ = plan.add(.set(user: "u", tags: [], salt: ByteSlice(Array(1...24)), hash: nil))
        _ = plan.add(.setPermission(permission))
        try complete()
        let found = try rig.replica.broker.accounts.permission(of: "u", in: "shop")
        #expect(found == permission)
    }

    @Test func aQueueGetsTheSettingsThatWereChangedAfterItsDeclaration() throws {
        try add(queue: "q", ["x-dedup-window-ms": .int32(600_000)])
        let changes = [ConfigChange(name: DedupSettings.windowName, value: "0")]
        #expect(try plan.add(changes, toQueue: rig.name("q")))
        try complete()
        let topic = try #require(try rig.replica.broker.topic(named: "q"))
        let (found, hasWindows) = (
            topic.queue?.declaration.changes(to: topic.overrides), try rig.replica.broker.hasDedupWindows
        )
        #expect(found == changes && !hasWindows)
        let isNew = try ImportPlan(try rig.manager, queueCount: 0).add(changes, toQueue: rig.name("q"))
        #expect(!isNew)
    }

    @Test(.slow) func anImportCountsAsAUseOfAnExistingQueue() throws {
        let arguments: FieldTable = ["x-expires": .int32(4_000)]
        try rig.declare("q", arguments)
        rig.cluster.run(milliseconds: 3_000)
        try add(queue: "q", arguments)
        try complete()
        for (milliseconds, isKept) in [(2_000, true), (3_000, false)] {
            rig.cluster.run(milliseconds: milliseconds)
            let exists = try rig.replica.broker.number(ofQueue: rig.name("q")) != nil
            #expect(exists == isKept)
        }
    }

    @Test(.slow) func aNewExchangeRoutesNothingBeforeItHasItsBindings() throws {
        try rig.declare("source", ["x-message-ttl": .int32(0), "x-dead-letter-exchange": .text("e")])
        let (manager, exchange) = (try rig.manager, rig.name("e"))
        _ = try plan.add(
            ExchangeDeclaration(
                name: exchange, type: .fanout, isDurable: true, isAutoDelete: false, isInternal: false, arguments: [:]))
        for number in 0..<400 { try add(queue: ByteString("q\(number)")) }
        _ = try plan.add(BindingRequest(source: exchange, target: .queue, destination: "q0", key: "", arguments: [:]))
        var hasSeenExchange = false
        func awaitExchange(_ isLeader: Bool) {
            guard isLeader else { return }
            guard manager.context.broker.routing[exchange] != nil else { return manager.whenStored(awaitExchange) }
            hasSeenExchange = true
            #expect(throws: QueueError.exchangeInImport) { try rig.route("early", to: "", by: "e") }
            #expect(throws: Never.self) { manager.publish(try rig.route("dead", to: "source")) }
        }
        plan.commit { _ in awaitExchange(true) }
        rig.cluster.run(milliseconds: 3_000)
        #expect(try rig.drain("q0") == ["dead"] && hasSeenExchange)
        #expect(try rig.route("late", to: "", by: "e").queues.count == 1)
    }

    /// Carries the plan out, and calls `act` after the first step at which `isDue`.
    private func interrupt(when isDue: @escaping (Broker) -> Bool, _ act: @escaping () -> Void) throws {
        let manager = try rig.manager
        var hasActed = false
        func look(_ isLeader: Bool) {
            guard isLeader else { return }
            guard isDue(manager.context.broker) else { return manager.whenStored(look) }
            hasActed = manager.isImporting
            act()
        }
        plan.commit { _ in look(true) }
        rig.cluster.run(milliseconds: 3_000)
        #expect(hasActed)
    }

    @Test(.slow) func aMessageFromAnotherExchangeWaitsForANewOne() throws {
        let (old, new) = (rig.name("amq.fanout"), rig.name("e"))
        _ = try plan.add(
            ExchangeDeclaration(
                name: new, type: .direct, isDurable: true, isAutoDelete: false, isInternal: false, arguments: [:]))
        try add(queue: "q")
        _ = try plan.add(BindingRequest(source: old, target: .exchange, destination: "e", key: "", arguments: [:]))
        for number in 0..<400 {
            let key = ByteString("\(number)")
            _ = try plan.add(BindingRequest(source: new, target: .queue, destination: "q", key: key, arguments: [:]))
        }
        let link = Binding(key: "", destination: .exchange("e"), arguments: [:])
        try interrupt(when: { $0.routing.bindings.contains(link, from: old) }) {
            #expect(throws: QueueError.exchangeInImport) { try rig.route("early", to: "399", by: "amq.fanout") }
        }
        #expect(try rig.route("late", to: "399", by: "amq.fanout").queues.count == 1)
    }

    @Test(.slow) func aNewQueueHasItsPolicyFromTheStart() throws {
        let manager = try rig.manager
        let definition: FieldTable = ["dead-letter-exchange": .text(""), "dead-letter-routing-key": .text("q399")]
        _ = try plan.add(
            [Policy(name: "p", pattern: "^in$", priority: 0, target: .queues, definition: definition)], in: "/")
        try add(queue: "in", ["x-message-ttl": .int32(0)])
        for number in 0..<400 { try add(queue: ByteString("q\(number)")) }
        try interrupt(when: { $0.number(ofQueue: rig.name("in")) != nil }) {
            #expect(throws: Never.self) { manager.publish(try rig.route("early", to: "in")) }
        }
        #expect(try rig.drain("q399") == ["early"])
    }
}
