import HoldfastAdminCore
import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastMonitoring
import HoldfastOperations
import HoldfastReports

/// Requests that list open Kafka transactions, and that abort one. They run on the leader.
final class TransactionResource: AdminHandler {
    /// Maximum number of topics, and of groups, that a row names.
    private static let maximumNames = 10

    let context: AdminContext

    init(_ context: AdminContext) { self.context = context }

    func list(_ parameters: inout Parameters, _ respond: @escaping Responder) throws(AdminError) {
        let paging = try Paging(&parameters)
        try parameters.finish()
        let caller = parameters.caller
        let names = broker.ongoingTransactions
        let find = { [self] (position: Int) in
            broker.transaction(named: names[position]).flatMap { $0.isOngoing ? $0 : nil }
        }
        makePage(names.count, paging) { position in
            caller.sees(.transactionalID, names[position])
                ? find(position).map { -Int64(clamping: $0.startIndex) } : nil
        } row: { [self] position in
            find(position).map { row($0, for: caller) }
        } then: { [self] total, rows in
            send(list: [\.total: total, \.transactions: rows], respond)
        }
    }

    private func row(_ open: Transaction, for caller: AdminCaller) -> Report<TransactionFields> {
        let numbers = open.partitions.map(\.topic).uniqued { $0 }.prefix(Self.maximumNames)
        let topics = numbers.compactMap { broker.name(ofTopic: $0) }.filter { caller.sees(.topic, $0) }
        let groups = open.groups.prefix(Self.maximumNames).map(\.group).filter { caller.sees(.group, $0) }
        return summary(of: open) + [\.partitions: open.partitions.count, \.topics: topics, \.groups: groups]
    }

    /// A producer uses its id for one transaction after the other, so `number` must confirm the choice.
    func abort(_ parameters: inout Parameters, _ respond: @escaping Responder) throws(AdminError) {
        let name = try parameters.required("name")
        guard let number = try parameters.integer("number") else { throw .badRequest("'number' is missing") }
        try beginChange(parameters)
        let permissions = try parameters.caller.nodePermissions(in: hub)
        hub.proposer.abortTransaction(named: name, startIndex: UInt64(number), for: permissions) { [self] error in
            guard error == .refused(.invalidTransactionState) else { return acknowledge(respond)(error) }
            let message =
                "'\(name)' has no open transaction with the number \(number); it may have ended in the meantime"
            respond(AdminError(404, "not-found", message).response)
        }
    }
}

extension AdminHandler {
    /// Maximum number of transactions that the description of a topic has.
    private static var maximumTransactions: Int { 100 }

    fileprivate func summary(of open: Transaction) -> Report<TransactionFields> {
        [
            \.name: open.name, \.number: open.startIndex, \.owner: open.owner.text, \.producerId: open.producer.id,
            \.ageMilliseconds: age(of: open).wholeMilliseconds, \.timeoutMilliseconds: open.timeoutMilliseconds,
        ]
    }

    /// Open transactions that block a partition of the topic, and that the caller may describe; oldest first.
    func openTransactions(in topic: Topic, for caller: AdminCaller) -> [Report<TransactionFields>] {
        // The first transaction of a partition is the one that its readers wait for.
        let producers = topic.partitions.compactMap { $0.transactions.open.first?.producer }.uniqued { $0 }
        return producers.compactMap { broker.transaction(ofProducer: $0) }.sorted { $0.startIndex < $1.startIndex }
            .prefix(Self.maximumTransactions).filter { caller.sees(.transactionalID, $0.name) }.map { summary(of: $0) }
    }
}
