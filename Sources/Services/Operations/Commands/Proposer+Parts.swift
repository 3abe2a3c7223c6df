import HoldfastAccess
import HoldfastBroker
import HoldfastBytes
import HoldfastNode
import HoldfastPorts

/// Limits the cost of the parts that are proposed and not applied yet, of all requests together.
final class PartBudget {
    /// Cost at which no further command is proposed: about 30 milliseconds.
    private static let maximumSteps = 300_000
    /// Cost up to which a request is small: about 30 new topics, or one with 600 partitions.
    static let smallSteps = 10_000

    var steps = 0
    /// Cost of the small requests that have passed the queue. It is counted apart, so they cannot starve the queue.
    var passingSteps = 0
    /// Number of each user's requests that wait or are under way.
    var requests = Tally<Principal>()
    private var queue = FairQueue()
    /// Begins the part that waits for budget.
    private var next: (() -> Void)?

    var isSpent: Bool { steps >= Self.maximumSteps }
    var hasWaiters: Bool { next != nil }

    /// Whether a request need not wait for the parts of other users. It never passes a request of its own user.
    func mayPass(costing cost: Int, for user: Principal) -> Bool {
        cost <= Self.smallSteps && requests[user] == 0 && passingSteps + cost <= Self.maximumSteps
    }

    /// Calls `begin` when there is budget. Users take turns, so one user's many requests do not hold up another's.
    func whenFree(for user: Principal, _ begin: @escaping () -> Void) {
        queue.add(host: "", client: user.name, isDropped: { false }) { [unowned self] done in
            let part = {
                begin()
                done()
            }
            if isSpent { next = part } else { part() }
        }
    }

    func endTurn() { if !isSpent { next.take()?() } }
    func abandon() {
        queue = FairQueue()
        next = nil
    }
}

extension Proposer {
    /// Like `submit`, for many or costly commands. Applying them can cost far more than their size shows. So they go
    /// in parts, and all users take turns. `willPropose` gets each command when its part begins.
    package func submitInParts(
        _ commands: [Command], for permissions: Permissions, by author: Principal? = nil, deadline: Instant?,
        willPropose: @escaping (Command) -> Void = { _ in }, completion: @escaping ([CommandBatch.Outcome]) -> Void
    ) {
        if commands.count == 1, replica.broker.reach(of: commands[0]) == 0, rules?.mustWait(commands[0]) != true {
            willPropose(commands[0])
            return submit(commands, for: permissions, by: author, deadline: deadline, completion: completion)
        }
        let budget = parts
        let user = permissions.isNode ? author ?? .cluster : permissions.client.principal
        let total = commands.reduce(0) { $0 > PartBudget.smallSteps ? $0 : $0 + cost(of: $1) }
        let passes = budget.mayPass(costing: total, for: user)
        budget.requests.add(1, to: user)
        let finish = { (outcomes: [CommandBatch.Outcome]) in
            budget.requests.add(-1, to: user)
            completion(outcomes)
        }
        if passes {
            budget.passingSteps += total
            commands.forEach(willPropose)
            return submit(commands, for: permissions, by: author, deadline: deadline) {
                budget.passingSteps -= total
                finish($0)
            }
        }
        var outcomes: [CommandBatch.Outcome] = []
        StepLoop.run { [self] loop in
            guard outcomes.count < commands.count else { return finish(outcomes) }
            let hasWaited = budget.isSpent || budget.hasWaiters
            budget.whenFree(for: user) { [self] in
                if let deadline, deadline <= clock.now, hasWaited {
                    return finish(outcomes + commands[outcomes.count...].map { _ in .timedOut })
                }
                var part = [Command]()
                var steps = 0
                for command in commands[outcomes.count...] {
                    if budget.isSpent { break }
                    let cost = cost(of: command)
                    part.append(command)
                    steps += cost
                    budget.steps += cost
                }
                part.forEach(willPropose)
                submit(part, for: permissions, by: author, deadline: deadline) { [self, steps] in
                    budget.steps -= steps
                    if budget.hasWaiters { turns.request?() }
                    outcomes += $0
                    loop.next()
                }
            }
        }
    }

    private func cost(of command: Command) -> Int { Steps.command + Steps.item * replica.broker.reach(of: command) }
}
