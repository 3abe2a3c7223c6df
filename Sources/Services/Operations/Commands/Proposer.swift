import HoldfastAccess
import HoldfastBroker
import HoldfastBytes
import HoldfastNode
import HoldfastPorts

/// Rules that depend on more than the replicated state, so that only the leader can check them.
package protocol CommandRules: AnyObject {
    /// Returns the command to propose in place of the given one. Throws if that breaks a rule.
    typealias Review = (Command, Permissions) throws(BrokerError) -> Command

    /// Reviews a command by what this node knows now. A refusal is final, but an approval may be outdated.
    func reviewed(_ command: Command, for permissions: Permissions) throws(BrokerError) -> Command

    /// Whether `prepare` would have to wait for facts about this command.
    func mustWait(_ command: Command) -> Bool

    /// Gathers the facts that `commands` depend on. `completion` runs once, perhaps a few seconds after `deadline`. The
    /// `Review` that it gets is valid only until it returns. The error is `notLeader` or `timedOut`.
    func prepare(
        _ commands: [Command], deadline: Instant, _ completion: @escaping (Result<Review, OperationError>) -> Void)
}

extension Replica {
    /// Throws if the command turns `remote.storage.enable` on, and this node has lost its bucket. The replicated state
    /// knows only whether the cluster has ever had one.
    package func requireBucket(for command: Command) throws(BrokerError) {
        if hasBucket { return }
        let on = ConfigEntry(name: ConfigCatalog.remoteStorageName, value: "true")
        switch command {
        case .topics(.create(_, _, _, let configs, _)):
            guard configs.contains(on) else { return }
        case .topics(.configure(let number, let changes, _)):
            guard changes.contains(ConfigChange(name: on.name, value: on.value)),
                broker.topic(number: number)?.overrides.contains(on) == false
            else { return }
        default: return
        }
        guard broker.backups.timeline != nil else { return }
        throw .invalidConfig(
            name: on.name, value: on.value,
            expected: "false, because the leader has no bucket; set object-store on all nodes first")
    }
}

/// Proposes the commands of all protocols and tools on the leader, and waits for their outcomes.
package final class Proposer {
    let replica: Replica
    let clock: any Clock
    private let authorizer: Authorizer
    private let acknowledgements: Acknowledgements
    let turns: Turns
    /// Time limit for a request that sets none.
    private let timeout: Duration
    let parts = PartBudget()
    /// Called after commands were proposed with the node's own permissions.
    package var onOwnCommands: (([Command]) -> Void)?
    /// Rules for all commands; nil in a cluster with one shard.
    package var rules: (any CommandRules)?

    package init(
        replica: Replica, clock: any Clock, authorizer: Authorizer, acknowledgements: Acknowledgements, turns: Turns,
        timeout: Duration
    ) {
        self.replica = replica
        self.clock = clock
        self.authorizer = authorizer
        self.acknowledgements = acknowledgements
        self.turns = turns
        self.timeout = timeout
    }

    package var defaultDeadline: Instant { clock.now + timeout }

    package func endTurn() { parts.endTurn() }
    package func abandon() { parts.abandon() }

    /// Proposes on the leader those commands that `permissions` allow now. `completion` gets one outcome per command,
    /// in order. The client owns what the commands make. With the node's own permissions, `author` owns it, if there is
    /// one.
    package func submit(
        _ commands: [Command], for permissions: Permissions, by author: Principal? = nil, deadline: Instant? = nil,
        completion: @escaping ([CommandBatch.Outcome]) -> Void
    ) {
        let batch = CommandBatch(count: commands.count, deadline: deadline ?? defaultDeadline, completion: completion)
        let owner = permissions.isNode ? author ?? .anonymous : permissions.client.principal
        batch.propose(commands, for: permissions, by: owner, to: replica, rules: rules)
        if permissions.isNode { onOwnCommands?(commands) }
        acknowledgements.add(batch)
    }

    /// Proposes commands with the node's own permissions.
    package func propose(
        _ commands: [Command], by author: Principal = .anonymous, deadline: Instant? = nil,
        completion: @escaping ([CommandBatch.Outcome]) -> Void
    ) {
        submit(commands, for: authorizer.nodePermissions, by: author, deadline: deadline, completion: completion)
    }

    /// Confirms leadership, then makes a command and proposes it. The order matters: a deposed leader could refuse a
    /// valid request because its state is stale. `completion` gets nil if the command was applied.
    func execute(
        _ makeCommand: @escaping () throws(OperationError) -> Command, for permissions: Permissions,
        by author: Principal? = nil,
        completion: @escaping (OperationError?) -> Void
    ) {
        replica.readBarrier { [unowned self] isCurrent in
            guard isCurrent else { return completion(.notLeader) }
            do throws(OperationError) {
                submitInParts(
                    [try makeCommand()], for: permissions, by: author, deadline: nil,
                    completion: { completion(OperationError($0[0])) })
            } catch {
                completion(error)
            }
        }
    }

    /// Confirms leadership. With `awaitsProposals`, it first waits until all that is proposed now is applied.
    /// `completion` gets nil on success.
    package func confirmLeadership(
        awaitsProposals: Bool, deadline: Instant, _ completion: @escaping (OperationError?) -> Void
    ) {
        guard let leader = replica.leader else { return completion(.notLeader) }
        acknowledgements.whenApplied(awaitsProposals ? leader.tailIndex : 0, deadline: deadline) { isApplied in
            guard isApplied else { return completion(.timedOut) }
            leader.readBarrier { completion($0 ? nil : .notLeader) }
        }
    }
}
