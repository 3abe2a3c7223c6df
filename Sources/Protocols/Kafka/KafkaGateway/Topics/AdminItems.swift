import HoldfastBroker
import HoldfastGatewayCore
import HoldfastNode
import HoldfastOperations

/// Items of an administrative request. Each item is refused at once or becomes one command.
struct AdminItems<Plan> {
    fileprivate let plans: [Result<Plan, ApiError>]

    /// Commands for the items that are not refused, in request order.
    func commands(_ command: (Plan) -> Command) -> [Command] {
        plans.compactMap {
            guard case .success(let plan) = $0 else { return nil }
            return command(plan)
        }
    }

    /// Result for every item, in request order. `outcomes` are in the order of `commands`.
    func results(from outcomes: [CommandBatch.Outcome]) -> [Result<Plan, ApiError>] {
        var outcomes = outcomes.makeIterator()
        return plans.map { plan in
            guard case .success = plan else { return plan }
            guard let outcome = outcomes.next() else { fatalError("a command without an outcome") }
            return ApiError(outcome).map { .failure($0) } ?? plan
        }
    }

    /// Error for every item, in request order; nil for an item that has succeeded.
    func errors(from outcomes: [CommandBatch.Outcome]) -> [ApiError?] {
        results(from: outcomes).map { if case .failure(let error) = $0 { error } else { nil } }
    }
}

extension KafkaSession {
    /// Plans the items, in several turns if they are many. `proceed` is not called if the connection closes first.
    func planItems<Item, Plan>(
        _ items: [Item], _ plan: @escaping (Item) -> Result<Plan, ApiError>,
        then proceed: @escaping (AdminItems<Plan>) -> Void
    ) {
        var plans: [Result<Plan, ApiError>] = []
        scans.run(for: link, items.prefix(gateway.settings.maximumItemsPerRequest)) { [self] item in
            scans.charge(Steps.command)
            plans.append(plan(item))
        } then: { isComplete in
            guard isComplete else { return }
            proceed(AdminItems(plans: plans + repeatElement(.failure(.tooManyItems), count: items.count - plans.count)))
        }
    }
}
