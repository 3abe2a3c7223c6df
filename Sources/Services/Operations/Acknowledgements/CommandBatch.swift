import HoldfastAccess
import HoldfastBroker
import HoldfastBytes
import HoldfastNode
import HoldfastQueues

/// Commands that are proposed together and completed together, usually those of one request.
package final class CommandBatch: CommitWaiter {
    package enum Outcome {
        case applied(ApplyResult)
        /// This node does not lead, or no longer leads. The next leader may still carry the command out.
        case notLeading
        /// The deadline has passed without an outcome. The command may still be carried out.
        case timedOut
    }

    /// Time when the wait for outcomes ends.
    let deadline: Instant
    private var outcomes: [Outcome?]
    private var pendingCount: Int
    /// Whether the commands wait for `CommandRules`. The batch does not expire meanwhile, so its request keeps its
    /// share of the `PartBudget`, and its commands are still proposed.
    private var isPreparing = false
    private var completion: (([Outcome]) -> Void)?

    /// `completion` is called once, with the outcomes in the order of the commands.
    init(count: Int, deadline: Instant, completion: @escaping ([Outcome]) -> Void) {
        self.deadline = deadline
        self.completion = completion
        outcomes = Array(repeating: nil, count: count)
        pendingCount = count
    }

    var isComplete: Bool { completion == nil }

    func propose(
        _ commands: [Command], for permissions: Permissions, by author: Principal, to replica: Replica,
        rules: (any CommandRules)? = nil
    ) {
        if commands.isEmpty { return finish() }
        for (position, command) in commands.enumerated() {
            do throws(BrokerError) {
                try permissions.require(command)
                try replica.requireBucket(for: command)
                _ = try rules?.reviewed(command, for: permissions)
            } catch {
                complete(position, .applied(.refused(error)))
            }
        }
        guard let rules else { return append(commands, by: author, to: replica) { $0 } }
        let allowed = zip(commands, outcomes).filter { $1 == nil }.map(\.0)
        isPreparing = true
        rules.prepare(allowed, deadline: deadline) { [self] result in
            isPreparing = false
            switch result {
            case .success(let review):
                append(commands, by: author, to: replica) { command throws(BrokerError) in
                    try review(command, permissions)
                }
            case .failure(let error):
                for position in commands.indices { complete(position, error == .timedOut ? .timedOut : .notLeading) }
            }
        }
    }

    /// Appends the commands that have no outcome yet.
    private func append(
        _ commands: [Command], by author: Principal, to replica: Replica,
        _ review: (Command) throws(BrokerError) -> Command
    ) {
        for (position, var command) in commands.enumerated() where outcomes[position] == nil {
            do throws(BrokerError) {
                command = try review(command).withoutConditions
            } catch {
                complete(position, .applied(.refused(error)))
                continue
            }
            let ticket = UInt64(position)
            replica.leader?.onClientCommand()
            if case .transactions(.end(let end)) = command {
                onProposed(position, replica.leader?.endTransaction(end, waiter: self, ticket: ticket))
            } else {
                onProposed(position, replica.leader?.propose(command, by: author, waiter: self, ticket: ticket))
            }
        }
    }

    private func onProposed(_ position: Int, _ outcome: AppendResult?) {
        switch outcome {
        case .appended: break
        case .notLeading, nil: complete(position, .notLeading)
        case .refused(let error): complete(position, .applied(.refused(error)))
        }
    }

    package func onCommitOutcome(ticket: UInt64, _ outcome: CommitOutcome) {
        switch outcome {
        case .applied(let result): complete(Int(ticket), .applied(result))
        case .unknown: complete(Int(ticket), .notLeading)
        }
    }

    func expire() {
        guard !isComplete, !isPreparing else { return }
        for position in outcomes.indices where outcomes[position] == nil { outcomes[position] = .timedOut }
        finish()
    }

    private func complete(_ position: Int, _ outcome: Outcome) {
        guard !isComplete, outcomes[position] == nil else { return }
        outcomes[position] = outcome
        pendingCount -= 1
        if pendingCount == 0 { finish() }
    }

    private func finish() {
        let completion = completion
        self.completion = nil
        completion?(outcomes.compactMap { $0 })
    }
}

extension Command {
    /// The command without `ConfigEntry.notSpread`, which is a condition of a creation and no setting of the topic.
    /// A copy of a topic does not inherit its `conflictMark` either.
    fileprivate var withoutConditions: Command {
        guard case .topics(.create(let name, let id, let count, let configs, let isAutomatic)) = self else {
            return self
        }
        let settings = configs.filter { $0 != .notSpread && $0 != .conflictMark }
        return .topics(.create(name: name, id: id, partitionCount: count, configs: settings, isAutomatic: isAutomatic))
    }
}

extension OperationError {
    /// Error of a command; nil if it was applied.
    package init?(_ outcome: CommandBatch.Outcome) {
        switch outcome {
        case .applied(.refused(let error)): self = .refused(error)
        case .applied: return nil
        case .notLeading: self = .notLeader
        case .timedOut: self = .timedOut
        }
    }
}
