import HoldfastAccess
import HoldfastBroker
import HoldfastBytes
import HoldfastNode

/// Limits the cost of the parts that are proposed and not applied yet, of all requests together.
final class PartBudget {
    /// Cost at which no further command is proposed: about 30 milliseconds.
    private static let maximumSteps = 300_000

    var steps = 0
    private var queue = FairQueue()
    /// Begins the part that waits for budget.
    private var next: (() -> Void)?

    var isSpent: Bool { steps >= Self.maximumSteps }
    var hasWaiters: Bool { next != nil }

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
    func abandon() { (queue, next) = (FairQueue(), nil) }
}

extension GatewayHub {
    /// Like `submit`, for many or costly commands. Applying them can cost far more than their size shows. So they go
    /// in parts, and all users take turns. `willPropose` gets each command when its part begins.
    package func submitInParts(
        _ commands: [Command], for rights: Rights, by author: Principal? = nil, deadline: Instant?,
        willPropose: @escaping (Command) -> Void = { _ in }, completion: @escaping ([CommandBatch.Outcome]) -> Void
    ) {
        if commands.count == 1, broker.reach(of: commands[0]) == 0 {
            willPropose(commands[0])
            return submit(commands, for: rights, by: author, deadline: deadline, completion: completion)
        }
        var outcomes: [CommandBatch.Outcome] = []
        let budget = acknowledgements.parts
        StepLoop.run { [self] loop in
            guard outcomes.count < commands.count else { return completion(outcomes) }
            let hasWaited = budget.isSpent || budget.hasWaiters
            budget.whenFree(for: rights.isNode ? author ?? .cluster : rights.client.principal) { [self] in
                if let deadline, deadline <= now, hasWaited {
                    return completion(outcomes + commands[outcomes.count...].map { _ in .timedOut })
                }
                var (part, steps) = ([Command](), 0)
                for command in commands[outcomes.count...] {
                    if budget.isSpent { break }
                    let cost = Steps.command + Steps.item * broker.reach(of: command)
                    part.append(command)
                    steps += cost
                    budget.steps += cost
                }
                part.forEach(willPropose)
                submit(part, for: rights, by: author, deadline: deadline) { [self, steps] in
                    budget.steps -= steps
                    if budget.hasWaiters { requestTurn?() }
                    outcomes += $0
                    loop.next()
                }
            }
        }
    }
}
