import HoldfastAccess
import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastKafkaWire
import HoldfastNode

extension KafkaSession {
    /// ElectLeaders (key 43). One node leads all partitions, so a single leadership transfer serves the whole request.
    func electLeaders(_ header: KafkaRequestHeader, _ request: ElectLeadersRequest, frame: ByteSlice) {
        if let refusal = permissions.error(.alter) {
            return respond(header, request.failing(refusal))
        }
        guard let type = LeaderElection.Kind(rawValue: request.electionType) else {
            return respond(header, request.failing(ApiError(.invalidRequest, "type must be 0 or 1")))
        }
        runOnLeader(
            header, frame: frame, timeoutMs: request.timeoutMs,
            execute: { [self] call in
                guard let requested = request.topicPartitions else { return electForAll(type, request, for: call) }
                let election = LeaderElection(requested, gateway, view)
                guard election.namesPartitions else { return call.respond(election.response(nil)) }
                elect(type, for: call) { call.respond(election.response($0)) }
            },
            refusal: { call in call.respond(request.failing(call.reason)) })
    }

    /// Serves a request for all partitions. The response leaves out those that need no election.
    private func electForAll(_ type: LeaderElection.Kind, _ request: ElectLeadersRequest, for call: DispatchedRequest) {
        let nothing = ElectLeadersResponse()
        if view.topicCount == 0 { return call.respond(nothing) }
        elect(type, for: call) { [self] outcome in
            if outcome?.code == .electionNotNeeded { return call.respond(nothing) }
            fill(call.ticket, call.header, from: self.view.topicNumbers) { [view] number in
                view.topic(number: number, byClusterPermission: .alter).map { topic in
                    let partitions = topic.partitions.indices.map { KafkaPartitionResult(Int32($0), outcome) }
                    return KafkaTopic(name: topic.name, partitions: partitions)
                }
            } response: { topics in
                ElectLeadersResponse.with { $0.replicaElectionResults = topics }
            } failure: {
                request.failing($0)
            }
        }
    }

    /// Transfers leadership to the preferred leader: the voter with the lowest id. `completion` gets nil on success.
    private func elect(
        _ type: LeaderElection.Kind, for call: DispatchedRequest, completion: @escaping (ApiError?) -> Void
    ) {
        guard type == .preferred else {
            let message =
                "unclean elections are not supported: a node that is missing acknowledged records is never elected"
            return completion(ApiError(.electionNotNeeded, message))
        }
        guard let preferred = gateway.voters.first, preferred != gateway.node.identity.node else {
            return completion(ApiError(.electionNotNeeded, "the preferred leader is already the leader"))
        }
        guard gateway.canTakeOver(preferred), replica.beginTransfer(to: preferred) else {
            let message =
                "node \(preferred) cannot take over now: it is unreachable, behind or low on disk space, "
                + "or another transfer is in progress"
            return completion(ApiError(.preferredLeaderNotAvailable, message))
        }
        permissions.auditChange("transfer leadership", "node \(preferred)")
        gateway.add(LeaderTransferWait(call: call, target: preferred, completion: completion))
    }
}

/// The partitions of one ElectLeaders request.
private struct LeaderElection {
    /// Election types, with Kafka's codes.
    enum Kind: Int8 {
        case preferred = 0
        case unclean = 1
    }

    private struct Topic {
        let name: ByteString
        let partitions: [(number: Int32, refusal: ApiError?)]
    }

    private let topics: [Topic]

    init(_ requested: [KafkaTopicIndexes], _ gateway: KafkaGateway, _ view: BrokerView) {
        var named = 0
        topics = requested.map { requested in
            let count = view.topic(named: requested.name, byClusterPermission: .alter)?.partitions.count ?? 0
            return Topic(
                name: requested.name,
                partitions: requested.partitions.map { number in
                    named += 1
                    if named > gateway.settings.maximumItemsPerRequest { return (number, .tooManyItems) }
                    return (number, number >= 0 && Int(number) < count ? nil : .unknownPartition)
                })
        }
    }

    /// Whether at least one of the requested partitions exists.
    var namesPartitions: Bool { topics.contains { $0.partitions.contains { $0.refusal == nil } } }

    /// Builds the response. `outcome` is the error for all existing partitions; nil if the election succeeded.
    func response(_ outcome: ApiError?) -> ElectLeadersResponse {
        ElectLeadersResponse.with {
            $0.replicaElectionResults = topics.map { topic in
                .init(name: topic.name, partitions: topic.partitions.map { .init($0.number, $0.refusal ?? outcome) })
            }
        }
    }
}

extension ElectLeadersRequest {
    func failing(_ refusal: ApiError) -> ElectLeadersResponse {
        ElectLeadersResponse.with {
            $0.errorCode = refusal.code
            $0.replicaElectionResults = (topicPartitions ?? []).map { topic in
                topic.mapPartitions { .init($0, refusal) }
            }
        }
    }
}
