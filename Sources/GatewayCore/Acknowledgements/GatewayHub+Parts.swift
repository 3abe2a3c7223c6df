import HoldfastAccess
import HoldfastBroker
import HoldfastBytes
import HoldfastNode

extension GatewayHub {
    /// Cost at which a part is full.
    private static let stepsPerPart = 300_000

    /// Like `submit`, for many commands. They go in parts, each after the commit of the one before, because the leader
    /// applies all committed entries in one turn. `willPropose` gets each command when its part begins.
    package func submitInParts(
        _ commands: [Command], for rights: Rights, by author: Principal? = nil, deadline: Instant?,
        willPropose: @escaping (Command) -> Void = { _ in }, completion: @escaping ([CommandBatch.Outcome]) -> Void
    ) {
        var outcomes: [CommandBatch.Outcome] = []
        StepLoop.run { [self] loop in
            guard outcomes.count < commands.count else { return completion(outcomes) }
            var (part, steps) = ([Command](), 0)
            for command in commands[outcomes.count...] {
                if steps >= Self.stepsPerPart { break }
                part.append(command)
                steps += Steps.command + Steps.item * broker.reach(of: command)
            }
            part.forEach(willPropose)
            submit(part, for: rights, by: author, deadline: deadline) {
                outcomes += $0
                loop.next()
            }
        }
    }
}
