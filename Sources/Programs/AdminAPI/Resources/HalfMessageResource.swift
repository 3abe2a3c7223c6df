import HoldfastAdminCore
import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastLeaderProxy
import HoldfastMonitoring
import HoldfastOperations
import HoldfastQueues
import HoldfastReports

/// Requests that list half messages, and that end the parked ones. They run on the leader.
final class HalfMessageResource: AdminHandler {
    /// Maximum number of listings under way. The ends of producers wait behind them.
    private static let maximumListings = 8
    private static let endTimeout = Duration.seconds(10)

    let context: AdminContext
    private var listings = 0

    init(_ context: AdminContext) { self.context = context }

    func list(_ parameters: inout Parameters, _ respond: @escaping Responder) throws(AdminError) {
        let isParked = try parameters.choice("state", "open", "parked") == "parked"
        let from = try parameters.integer("from") ?? 0
        let limit = try parameters.integer("limit", in: 1...500) ?? 100
        try parameters.finish()
        guard listings < Self.maximumListings else {
            throw AdminError(503, "busy", "node \(localID) has too many requests of this kind; try again")
        }
        listings += 1
        hub.halfMessages.list(parked: isParked, from: Int64(from), limit: limit + 1) { [self] result in
            listings -= 1
            switch result {
            case .success(let found):
                let next = found.dropFirst(limit).first?.offset
                let page: Report<HalfMessagePageFields> = [\.messages: found.prefix(limit).map(row), \.next: next]
                send(page.document, respond)
            case .failure(let error): respond((error == .notLeader ? .notReady : AdminError(error)).response)
            }
        }
    }

    private func row(_ message: HalfMessageSummary) -> Report<HalfMessageFields> {
        [
            \.offset: message.offset, \.topic: broker.name(ofTopic: message.target.topic),
            \.partition: message.target.partition, \.producerGroup: message.producerGroup,
            \.transactionId: message.transactionID, \.time: message.timestamp, \.checks: message.checks,
        ]
    }

    func commit(_ parameters: inout Parameters, _ respond: @escaping Responder) throws(AdminError) {
        try end(&parameters, .commit, respond)
    }

    func rollBack(_ parameters: inout Parameters, _ respond: @escaping Responder) throws(AdminError) {
        try end(&parameters, .rollback, respond)
    }

    /// Ends a parked message. Open messages have the same offsets, so the transaction id must confirm the choice.
    private func end(
        _ parameters: inout Parameters, _ decision: HalfMessageDecision, _ respond: @escaping Responder
    ) throws(AdminError) {
        guard let offset = try parameters.integer("offset"), let id = try parameters.text("transactionId")?.unescaped
        else { throw .badRequest("give 'offset' and 'transactionId'") }
        try beginChange(parameters)
        let deadline = hub.now + Self.endTimeout
        hub.halfMessages.endParked(offset: Int64(offset), transactionID: id, decision, deadline: deadline) { result in
            switch result {
            case .success(.ended): respond(([\.topicDeleted: false] as Report<ChangeFields>).response)
            case .success(.targetDeleted): respond(([\.topicDeleted: true] as Report<ChangeFields>).response)
            case .success(.notFound):
                let message = "no parked message has offset \(offset); it may already have been resolved"
                respond(AdminError(404, "not-found", message).response)
            case .success(.mismatch), .success(.denied), .success(.foreign):
                let message = "the parked message at offset \(offset) has a different transaction id"
                respond(AdminError(409, "conflict", message).response)
            case .failure(let error): respond(AdminError(error).response)
            }
        }
    }
}
