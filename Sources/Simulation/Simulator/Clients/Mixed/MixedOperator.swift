import HoldfastAccess
import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastNode
import HoldfastOperations
import HoldfastQueues
import HoldfastRecords
import HoldfastRocketMQGateway
import HoldfastSimulatedIO

/// Operator of the `MixedWorkload`. It sets policies, imports definitions and redrives dead letters. It calls the
/// leader as the admin API does.
final class MixedOperator {
    private static let name = "mixed operator"
    private static let policyName: ByteString = "mixed"
    private static let strictPolicyName: ByteString = "mixed-strict"
    private static let importedUser: ByteString = "imported"

    private unowned let workload: MixedWorkload
    private var random: SimulationRandom
    /// Number of the last import that is known to be committed, until it is complete.
    private var runningImport: (number: UInt64, withCopies: Bool)?
    private var completeImports = 0

    init(_ workload: MixedWorkload, _ random: SimulationRandom) {
        self.workload = workload
        self.random = random
    }

    private var simulation: Simulation { workload.simulation }
    private var plan: MixedPlan { workload.plan }

    /// Describes an import that is not complete; nil if there is none.
    var unfinishedWork: String? {
        runningImport != nil || workload.leader?.node?.replica.broker.lastImport.isRunning == true
            ? "M7: an import does not end" : nil
    }

    func step() {
        simulation.after(random.between(50_000...300_000)) { [unowned self] in step() }
        guard let machine = workload.leader, let replica = machine.node?.replica, let manager = replica.leader?.queues
        else { return }
        let hasPolicy = replica.broker.virtualHosts["/"]?.policies.contains { $0.name == Self.policyName } == true
        if hasPolicy { workload.history.record(.policy) }
        finishImport(replica.broker, manager)
        if let minimum = workload.minimumCopies { keep(minimumCopies: minimum, replica, manager, at: machine) }
        if plan.beginsWithImport, completeImports == 0 {
            beginImport(withCopies: !plan.importsCopiesLate, replica.broker, manager)
        } else if workload.maySend {
            if wants(.definitionImport) { beginImport(withCopies: true, replica.broker, manager) }
            if wants(.policy) { changePolicy(hasPolicy ? .delete(Self.policyName) : .set(drawPolicy()), manager) }
            if wants(.redrive) { redriveQueue(manager) }
            if wants(.redrive), plan.has(.retry) { redriveGroup(at: machine) }
        }
        simulation.finishTurn(machine)
    }

    private func wants(_ feature: Feature) -> Bool { plan.has(feature) && random.chance(perMille: 150) }

    // MARK: Policies

    private func drawPolicy(isImported: Bool = false) -> Policy {
        var definition: FieldTable = random.pick([
            ["max-length": .int64(random.pick([2, 10]))], ["max-length-bytes": .int64(random.pick([200, 5_000]))],
            ["message-ttl": .int64(random.pick([0, 50, 1_000]))],
        ])
        definition["min-insync-replicas"] = workload.minimumCopies.map { .int64(Int64($0)) }
        workload.history.record(.policy)
        workload.history.tellJudges { $0.onPolicySent(definition, isReplaceable: !isImported) }
        return Policy(
            name: Self.policyName, pattern: "^mixed-(queue|copies)$", priority: 0, target: .queues,
            definition: definition)
    }

    /// Gives the first queue its `min.insync.replicas`. Removes all such settings if the run ends with too few voters.
    private func keep(minimumCopies: Int, _ replica: Replica, _ manager: QueueManager, at machine: Machine) {
        let policies = replica.broker.virtualHosts["/"]?.policies.filter { $0.minimumCopies != nil } ?? []
        if workload.isClosing, replica.membership.activeVoterCount < minimumCopies { workload.strictStores = [] }
        if workload.strictStores.isEmpty {
            for policy in policies { changePolicy(.delete(policy.name), manager) }
            guard let topic = replica.broker.topicNumber(named: MixedStore.topic.name),
                replica.broker.settings(ofTopic: topic).minimumInsyncReplicas > 1
            else { return }
            let change = ConfigChange(name: "min.insync.replicas", value: nil)
            machine.submit([.topics(.configure(topic: topic, changes: [change], replacesAll: false))])
        } else if policies.contains(where: { $0.name == Self.strictPolicyName }) {
            workload.strictStores = [.topic, .queue]
        } else {
            let policy = Policy(
                name: Self.strictPolicyName, pattern: "^mixed-queue$", priority: -1, target: .queues,
                definition: ["min-insync-replicas": .int64(Int64(minimumCopies))])
            changePolicy(.set(policy), manager)
        }
    }

    private func changePolicy(_ change: PolicyChange, _ manager: QueueManager) {
        simulation.logEvent(Self.name, "changes the policy", "\(change)")
        let name =
            switch change {
            case .set(let policy): policy.name
            case .delete(let name): name
            }
        manager.change(change, in: "/") { [weak self, sent = simulation.now] in
            guard case .success = $0, name == Self.policyName else { return }
            self?.workload.history.tellJudges { $0.onPolicyConfirmed(sentAt: sent) }
        }
    }

    // MARK: Imports

    /// Imports all definitions. Most of them exist already, and must keep their messages.
    private func beginImport(withCopies: Bool, _ broker: Broker, _ manager: QueueManager) {
        guard runningImport == nil, !broker.lastImport.isRunning else { return }
        // The waiting publisher needs its permissions as soon as the first import ends.
        if plan.awaitsImport, plan.has(.tenants), broker.acls.entries.isEmpty { return }
        let steps = ImportPlan(manager, queueCount: MixedStore.allCases.count)
        do {
            for step in plan.definitions(withCopies: withCopies) { _ = try add(step, to: steps) }
            if workload.maySend, wants(.policy) { _ = try steps.add([drawPolicy(isImported: true)], in: "/") }
            // Each import has something new: a virtual host, and a permission in it.
            let permission = Self.permission(ofImport: steps.number)
            _ = try steps.add(host: permission.host, nil)
            if !broker.users.contains(permission.user) {
                _ = steps.add(.set(user: permission.user, tags: [], salt: ByteSlice(Array(1...24)), hash: nil))
            }
            _ = steps.add(.setPermission(permission))
        } catch {
            return workload.check("M7: an import is refused: \(error)", by: Self.name)
        }
        simulation.logEvent(Self.name, "imports", "number \(steps.number)")
        workload.history.record(.definitionImport)
        steps.commit { [weak self, number = steps.number] in
            if case .success = $0 { self?.runningImport = (number, withCopies) }
        }
    }

    private static func permission(ofImport number: UInt64) -> VirtualHostPermission {
        VirtualHostPermission(
            user: importedUser, host: ByteString("imported-\(number)"), configure: "", write: "", read: ".*")
    }

    /// Returns whether the cluster lacks the definition.
    private func add(_ step: ImportStep, to steps: ImportPlan) throws(QueueError) -> Bool {
        switch step {
        case .exchange(let exchange): try steps.add(exchange)
        case .queue(let queue): try steps.add(queue)
        case .binding(let binding): try steps.add(binding)
        case .command, .settings: false
        }
    }

    /// Checks that a committed import has made all its definitions, whichever leader has completed it.
    private func finishImport(_ broker: Broker, _ manager: QueueManager) {
        guard let (number, withCopies) = runningImport, broker.lastImport.number >= number,
            !broker.lastImport.isRunning, workload.hasTopic
        else { return }
        runningImport = nil
        do {
            let again = ImportPlan(manager, queueCount: MixedStore.allCases.count)
            for step in plan.definitions(withCopies: withCopies) where try add(step, to: again) {
                throw ViolationError("\(step) is missing")
            }
            let permission = Self.permission(ofImport: number)
            if broker.accounts.permission(of: permission.user, in: permission.host) != permission {
                throw ViolationError("the permission in \(permission.host) is missing")
            }
            if let failure = broker.lastImport.failure { throw ViolationError(failure) }
        } catch {
            return workload.check("M9: import \(number) is not whole: \(error)", by: Self.name)
        }
        completeImports += 1
        simulation.coverage[.imported] += 1
        workload.onDefined(withCopies: withCopies)
    }

    // MARK: Redrives

    private func redriveQueue(_ manager: QueueManager) {
        let usesFallback = !plan.has(.deadLetters) || plan.maximumDeadLetters != nil && random.chance(perMille: 500)
        let name = usesFallback ? QueueName(host: "/", name: "dlq.mixed-queue") : MixedStore.dead.queueName
        simulation.logEvent(Self.name, "redrives", "\(name.name)")
        workload.history.record(.redrive)
        manager.transfer(from: name, Transfer(to: .origin, limit: random.pick([1, 100]))) { [weak self] in
            if case .success(let counts) = $0 { self?.simulation.coverage[.queueRedriven] += counts.moved }
        }
    }

    private func redriveGroup(at machine: Machine) {
        simulation.logEvent(Self.name, "redrives", MixedPlan.retryGroup.description)
        guard let hub = machine.rocketMQ?.hub else { return }
        let permissions = hub.authorizer.nodePermissions
        hub.redrives.redrive(group: MixedPlan.retryGroup, limit: random.pick([1, 100]), for: permissions) {
            [weak self] in
            if case .success(let counts) = $0 { self?.simulation.coverage[.groupRedriven] += counts.moved }
        }
    }
}
