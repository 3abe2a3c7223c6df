import HoldfastAccess
import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastKafkaWire
import HoldfastOperations

extension KafkaSession {
    /// InitProducerId (key 22). An idempotent producer gets a new id, or the next epoch of its id (KIP-360). Without a
    /// leader, the error is COORDINATOR_LOAD_IN_PROGRESS, after which all clients retry.
    func initProducerId(_ header: KafkaRequestHeader, _ request: InitProducerIdRequest, frame: ByteSlice) {
        if let refusal = Self.refusal(of: request) { return respond(header, Self.failed(refusal)) }
        let bumping =
            request.producerId < 0
            ? nil : ProducerIdentity(id: request.producerId, epoch: request.producerEpoch)
        if let name = request.transactionalId {
            do {
                let grant = try permissions.requireGrant(.write, .transactionalID, name)
                return initTransactionalProducer(header, request, grant, expected: bumping)
            } catch {
                return respond(header, Self.failed(error.code))
            }
        }
        // Permission to write to any topic is enough, as in Kafka (KIP-679).
        if !permissions.allowWritingSomewhere, let refusal = permissions.refusal(.idempotentWrite) {
            return respond(header, Self.failed(refusal))
        }
        runOnLeader(
            header, frame: frame, timeoutMs: nil,
            execute: { [unowned self] call in
                submit([.producers(.allocate(bumping: bumping))], for: call) { outcomes in
                    if case .applied(.refused(let error)) = outcomes[0] {
                        return call.respond(Self.failed(KafkaErrorCode(error)))
                    }
                    guard case .applied(.producer(let identity)) = outcomes[0] else {
                        return call.refuse(.noLeader)
                    }
                    call.respond(InitProducerIdResponse(producerId: identity.id, producerEpoch: identity.epoch))
                }
            },
            refusal: { $0.respond(Self.failed(.coordinatorLoadInProgress)) })
    }

    private static func refusal(of request: InitProducerIdRequest) -> KafkaErrorCode? {
        if request.transactionalId?.isEmpty == true { return .invalidRequest }
        let isPlain = request.producerId == -1 && request.producerEpoch == -1
        let isBump = request.producerId >= 0 && request.producerEpoch >= 0
        return isPlain || isBump ? nil : .invalidRequest
    }

    private static func failed(_ code: KafkaErrorCode) -> InitProducerIdResponse {
        InitProducerIdResponse(errorCode: code, producerEpoch: -1)
    }
}
