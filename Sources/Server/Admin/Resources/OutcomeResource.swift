import HoldfastBroker
import HoldfastBytes
import HoldfastNode
import HoldfastPorts
import HoldfastRaft
import HoldfastSystemIO

/// Tells whether a message was committed, by its producer's sequence number or by its id.
final class OutcomeResource: AdminHandler {
    let context: AdminContext

    init(_ context: AdminContext) { self.context = context }

    func find(_ parameters: inout Parameters, _ respond: @escaping Responder) throws(AdminError) {
        if parameters.unread.contains(where: { $0.0 == "message-id" }) { return try findByID(&parameters, respond) }
        let (request, own) = (try OutcomeRequest(parameters), localID)
        let missing = AdminError(
            404, "unknown-partition", "there is no partition \(request.partition) of a topic '\(request.topic)'")
        replica.outcome(
            topic: request.topic, partition: request.partition, producer: request.producer, sequence: request.sequence,
            searchBytes: request.searchBytes
        ) { result in
            switch result {
            case .known(let outcome, let commit):
                let members =
                    outcome.members + [
                        ("commit", JSONValue.integer(Int64(clamping: commit))),
                        ("leader", .integer(Int64(own.rawValue))),
                    ]
                respond(.json(JSONValue.object(members).encoded + "\n"))
            case .unknownPartition: respond(missing.response)
            case .notLeading: respond(AdminError.noLeader(own).response)
            }
        }
    }

    private func findByID(_ parameters: inout Parameters, _ respond: @escaping Responder) throws(AdminError) {
        let (name, id) = (try parameters.required("topic"), try parameters.required("message-id"))
        try parameters.finish()
        replica.readBarrier { [self] isCurrent in
            respondToErrors(respond) { () throws(AdminError) in
                guard isCurrent, let leader = replica.leader else { throw .noLeader(localID) }
                let source: Document = ["commit": replica.appliedIndex, "leader": localID]
                respond((outcome(of: id, in: try topic(named: name).number, leader) + source).response)
            }
        }
    }

    private func outcome(of id: ByteString, in topic: UInt32, _ leader: Leader) -> Document {
        guard let hasher = leader.idHasher(ofTopic: topic), let window = broker.dedup[topic] else {
            return ["outcome": "unknown", "reason": "dedup-off"]
        }
        return switch leader.original(of: hasher.digest(id), in: topic) {
        case .committed(let partition, let offset): ["outcome": "committed", "partition": partition, "offset": offset]
        case .accepted: ["outcome": "pending"]
        case .open: ["outcome": "pending", "reason": "open-transaction"]
        case nil where window.isShortened: ["outcome": "unknown", "reason": "window-shortened"]
        case nil: ["outcome": "absent", "windowMilliseconds": window.settings.milliseconds]
        }
    }
}

extension RecordOutcome {
    /// Members of the JSON response. Unknown values are left out.
    fileprivate var members: [(ByteString, JSONValue)] {
        switch self {
        case .committed(let offset, let entry):
            [
                ("outcome", .string("committed")), ("offset", .integer(offset)),
                ("index", .integer(Int64(clamping: entry.index))), ("term", .integer(Int64(clamping: entry.term))),
            ]
        case .committedSomewhere(let offset, let end):
            [("outcome", .string("committed"))] + (offset.map { [("offset", .integer($0))] } ?? []) + end.members
        case .pending(let entry):
            [("outcome", .string("pending"))] + (entry.map { [("index", .integer(Int64(clamping: $0)))] } ?? [])
        case .never: [("outcome", .string("never"))]
        case .unknown(let end): [("outcome", .string("unknown"))] + end.members
        }
    }
}

extension SearchEnd {
    fileprivate var members: [(ByteString, JSONValue)] {
        switch self {
        case .deleted(let start): [("reason", .string("deleted")), ("from", .integer(start))]
        case .bound(let offset): [("reason", .string("search-bytes")), ("from", .integer(offset))]
        case .unreadable(let offset): [("reason", .string("unreadable")), ("from", .integer(offset))]
        }
    }
}
