import HoldfastAdminCore
import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastMonitoring
import HoldfastNode
import HoldfastOperations
import HoldfastPorts
import HoldfastRaft
import HoldfastRecords
import HoldfastReports
import HoldfastSystemIO

/// Tells whether a message was committed, by its producer's sequence number or by its id.
final class OutcomeResource: AdminHandler {
    let context: AdminContext

    init(_ context: AdminContext) { self.context = context }

    func find(_ parameters: inout Parameters, _ respond: @escaping Responder) throws(AdminError) {
        if parameters.unread.contains(where: { $0.0 == "message-id" }) { return try findByID(&parameters, respond) }
        let request = try OutcomeRequest(parameters)
        let own = localID
        let missing = AdminError(
            404, "unknown-partition", "there is no partition \(request.partition) in topic '\(request.topic)'")
        replica.outcome(
            topic: request.topic, partition: request.partition, producer: request.producer, sequence: request.sequence,
            searchBytes: request.searchBytes
        ) { [self] result in
            switch result {
            case .known(let outcome, let commit): report(outcome.members, in: request.topic, commit: commit, respond)
            case .unknownPartition: respond(missing.response)
            case .notLeading: respond(AdminError.noLeader(own).response)
            }
        }
    }

    private func findByID(_ parameters: inout Parameters, _ respond: @escaping Responder) throws(AdminError) {
        let name = try parameters.required("topic")
        let id = try parameters.required("message-id")
        try parameters.finish()
        replica.readBarrier { [self] isCurrent in
            respondToErrors(respond) { () throws(AdminError) in
                guard isCurrent, let leader = replica.leader else { throw .noLeader(localID) }
                let found = outcome(of: id, in: try topic(named: name).number, leader)
                report(found, in: name, commit: replica.appliedIndex, respond)
            }
        }
    }

    /// Responds with an outcome. An application drops its own copy after "committed". So that outcome waits for the
    /// topic's `min.insync.replicas`, as the acknowledgement of a duplicate does.
    private func report(
        _ outcome: Report<OutcomeFields>, in topic: ByteString, commit: UInt64, _ respond: @escaping Responder
    ) {
        let source: Report<OutcomeFields> = [\.commit: commit, \.leader: localID]
        guard outcome.outcome == "committed", let number = broker.topicNumber(named: topic) else {
            return respond((outcome + source).response)
        }
        hub.acknowledgements.whenCommitIsCopied(topics: [number]) { [localID] error in
            if error == .notLeader { return respond(AdminError.noLeader(localID).response) }
            let pending: Report<OutcomeFields> = [\.outcome: "pending", \.reason: "too-few-copies"]
            respond(((error == nil ? outcome : pending) + source).response)
        }
    }

    private func outcome(of id: ByteString, in topic: UInt32, _ leader: Leader) -> Report<OutcomeFields> {
        guard let hasher = leader.idHasher(ofTopic: topic), let window = broker.dedup[topic] else {
            return [\.outcome: "unknown", \.reason: "dedup-off"]
        }
        return switch leader.original(of: hasher.digest(id), in: topic) {
        case .committed(let partition, let offset): [\.outcome: "committed", \.partition: partition, \.offset: offset]
        case .accepted: [\.outcome: "pending"]
        case .open: [\.outcome: "pending", \.reason: "open-transaction"]
        case nil where hasher.source.mayBeGenerated(id): [\.outcome: "unknown", \.reason: "generated-id"]
        case nil where window.isShortened: [\.outcome: "unknown", \.reason: "window-shortened"]
        case nil: [\.outcome: "absent", \.windowMilliseconds: window.settings.milliseconds]
        }
    }
}

extension RecordOutcome {
    /// Members of the JSON response. Unknown values are left out.
    fileprivate var members: Report<OutcomeFields> {
        switch self {
        case .committed(let offset, let entry):
            [\.outcome: "committed", \.offset: offset, \.index: entry.index, \.term: entry.term]
        case .committedSomewhere(let offset?, let end): [\.outcome: "committed", \.offset: offset] + end.members
        case .committedSomewhere(nil, let end): [\.outcome: "committed"] + end.members
        case .pending(let entry?): [\.outcome: "pending", \.index: entry]
        case .pending(nil): [\.outcome: "pending"]
        case .never: [\.outcome: "never"]
        case .unknown(let end): [\.outcome: "unknown"] + end.members
        }
    }
}

extension SearchEnd {
    fileprivate var members: Report<OutcomeFields> {
        switch self {
        case .deleted(let start): [\.reason: "deleted", \.from: start]
        case .bound(let offset): [\.reason: "search-bytes", \.from: offset]
        case .unreadable(let offset): [\.reason: "unreadable", \.from: offset]
        }
    }
}
