import HoldfastAccess
import HoldfastBroker
import HoldfastBytes
import HoldfastNode

/// Limits the cost of the parts that are proposed and not applied yet, of all requests together.
final class PartBudget {
    /// Cost at which no further command is proposed: about 30 milliseconds.
    private static let maximumSteps = 300_000

    var steps = 0
    private var waiting = Deque<() -> Void>()

    var isSpent: Bool { steps >= Self.maximumSteps }
    var hasWaiters: Bool { !waiting.isEmpty }

    /// Calls `begin` when there is budget, and earlier callers have had their turns.
    func whenFree(_ begin: @escaping () -> Void) {
        if isSpent || hasWaiters { waiting.append(begin) } else { begin() }
    }

    func endTurn() { while !isSpent, let begin = waiting.popFirst() { begin() } }
    func abandon() { waiting = [] }
}

extension GatewayHub {
    /// Like `submit`, for many or costly commands. The leader applies all committed entries in one turn. So commands go
    /// in parts, and all requests take turns. `willPropose` gets each command when its part begins.
    package func submitInParts(
        _ commands: [Command], for rights: Rights, by author: Principal? = nil, deadline: Instant?,
        willPropose: @escaping (Command) -> Void = { _ in }, completion: @escaping ([CommandBatch.Outcome]) -> Void
    ) {
        var outcomes: [CommandBatch.Outcome] = []
        let budget = acknowledgements.parts
        StepLoop.run { [self] loop in
            guard outcomes.count < commands.count else { return completion(outcomes) }
            budget.whenFree { [self] in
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
