import HoldfastBroker
import HoldfastBytes
import HoldfastKafkaWire
import HoldfastSimulatedIO

/// Commits a member's offsets in transactions (KIP-447). After an abort, the member rewinds to its committed offsets.
final class OffsetTransactions: KafkaClient {
    private unowned let member: GroupMemberClient
    private let transactionalId: ByteString
    private var producerIdentity: ProducerIdentity?
    private var isBusy = false
    private var finish: () -> Void = {}

    init(_ member: GroupMemberClient, random: SimulationRandom) {
        self.member = member
        transactionalId = "\(member.group.name) \(member.name)"
        super.init(name: "\(member.name)'s transactions", simulation: member.simulation, random: random)
    }

    private var group: SimulatedGroup { member.group }

    /// Commits the current offsets, and then calls `then`. If a transaction is already in progress, only calls `then`.
    func commit(_ then: @escaping () -> Void) {
        if isBusy { return then() }
        isBusy = true
        finish = then
        if producerIdentity == nil { initialize() } else { addOffsets() }
    }

    private func end() {
        isBusy = false
        finish()
    }

    /// Sends a request, and retries until the response has no retriable error or the member has ended.
    private func sendRequest<Response: KafkaResponseBody>(
        _ request: some KafkaRequestBody, code: @escaping (Response) -> KafkaErrorCode,
        then: @escaping (Response, KafkaErrorCode) -> Void
    ) {
        callLeader(request, while: { [unowned self] in !self.member.isEnded }, code: code) {
            [unowned self] response, code in
            self.member.whenResumed { then(response, code) }
        }
    }

    private func initialize() {
        let request = InitProducerIdRequest(
            transactionalId: transactionalId, transactionTimeoutMs: Int32(random.between(500...3000)))
        sendRequest(request, code: \InitProducerIdResponse.errorCode) { [unowned self] response, code in
            guard code == .none else { return self.simulation.fail("\(self.name): InitProducerId: \(code.name)") }
            self.producerIdentity = response.identity
            self.addOffsets()
        }
    }

    private func addOffsets() {
        guard let producerIdentity else { return end() }
        let request = AddOffsetsToTxnRequest(
            transactionalId: transactionalId, producerId: producerIdentity.id, producerEpoch: producerIdentity.epoch,
            groupId: group.name)
        sendRequest(request, code: \AddOffsetsToTxnResponse.errorCode) { [unowned self] _, code in
            if self.isFenced(code, "AddOffsetsToTxn", []) { return }
            self.sendOffsets()
        }
    }

    private func sendOffsets() {
        guard let producerIdentity else { return end() }
        let attempts = member.attempts(inTransaction: true)
        guard let identity = attempts.first?.identity else { return endTransaction(attempts, commits: false) }
        let request = TxnOffsetCommitRequest.with {
            $0.transactionalId = transactionalId
            $0.groupId = group.name
            $0.producerId = producerIdentity.id
            $0.producerEpoch = producerIdentity.epoch
            $0.generationId = identity.generation
            $0.memberId = identity.member
            $0.groupInstanceId = identity.instance
            $0.topics = [
                .init(
                    name: group.topic,
                    partitions: attempts.map {
                        .init(partitionIndex: Int32($0.partition), committedOffset: $0.offset)
                    })
            ]
        }
        let code = { (response: TxnOffsetCommitResponse) in
            let codes = response.topics.flatMap { $0.partitions.map(\.errorCode) }
            return codes.first { $0.isError } ?? .none
        }
        sendRequest(request, code: code) { [unowned self] _, code in
            switch code {
            case .illegalGeneration, .unknownMemberId, .fencedInstanceId:
                if attempts.contains(where: { $0.fencingReason != nil }) {
                    self.simulation.coverage[.staleCommitRefused] += 1
                }
                // Only abort: the next heartbeat tells the member whether it was removed or must join again.
                self.endTransaction(attempts, commits: false)
            default:
                if self.isFenced(code, "TxnOffsetCommit", attempts) { return }
                for attempt in attempts {
                    if let wrong = self.member.history.accepted(attempt) { return self.member.fail(wrong) }
                }
                self.linger { [unowned self] in
                    self.endTransaction(attempts, commits: self.random.chance(perMille: 700))
                }
            }
        }
    }

    /// Sometimes keeps the transaction open and requests the stable offsets, which the coordinator must refuse.
    private func linger(_ then: @escaping () -> Void) {
        guard group.plan.lingeringPerMille > 0, !group.isClosing,
            random.chance(perMille: group.plan.lingeringPerMille), let leader
        else { return then() }
        group.offsets.sendRequest(by: self, at: leader) { [unowned self] _ in
            self.member.schedule(self.random.between(0...300_000), then)
        }
    }

    private func endTransaction(_ attempts: [GroupHistory.CommitAttempt], commits: Bool) {
        guard let producerIdentity else { return end() }
        if commits { for attempt in attempts { member.history.willCommit(attempt) } }
        let request = EndTxnRequest(transactionalId, producerIdentity, commits: commits)
        sendRequest(request, code: \EndTxnResponse.errorCode) { [unowned self] _, code in
            if self.isFenced(code, "EndTxn", attempts) { return }
            if commits {
                self.simulation.coverage[.groupTransactionCommitted] += 1
                for attempt in attempts {
                    if let wrong = self.member.history.ended(attempt) { return self.member.fail(wrong) }
                }
                self.member.committed(attempts)
            } else {
                self.simulation.coverage[.groupTransactionAborted] += 1
                self.member.rewind(attempts)
            }
            self.end()
        }
    }

    /// Returns true if the transaction cannot continue: it has timed out, or the response to its commit was lost.
    private func isFenced(_ code: KafkaErrorCode, _ what: String, _ attempts: [GroupHistory.CommitAttempt]) -> Bool {
        switch code {
        case .none: return false
        case .producerFenced, .invalidProducerEpoch, .invalidProducerIdMapping, .invalidTxnState:
            simulation.logEvent(name, "is fenced", "\(what): \(code.name)")
            producerIdentity = nil
            member.rewind(attempts)
            end()
        default: simulation.fail("\(name): \(what) was refused with \(code.name)")
        }
        return true
    }
}
