import HoldfastBytes
import HoldfastKafkaWire
import HoldfastRecords

extension HoldfastProducer {
    func receiveResponses() {
        for channel in channels.open {
            while channel.connection.inFlight > 0, receiveResponse(channel, timeoutMilliseconds: 0) {}
        }
    }

    /// Handles the next response. Returns false if none arrives in time or the connection fails.
    @discardableResult
    func receiveResponse(_ channel: ProducerChannel, timeoutMilliseconds: Int) -> Bool {
        do throws(RequestError) {
            guard
                let response = try channel.connection.receive(
                    ProduceResponse.self, timeoutMilliseconds: timeoutMilliseconds)
            else { return false }
            guard let batch = channel.batches.first, let result = response.partitions.first,
                result.index == partitions[batch.partition].number
            else { throw .lost(ConnectionError("\(channel.connection.address) answered for another partition")) }
            _ = channel.batches.popFirst()
            partitions[batch.partition].removeInFlight(of: batch)
            for node in response.nodeEndpoints { cluster.metadata.add(node.nodeId, node.host, node.port) }
            handle(result, batch)
            return true
        } catch {
            disconnect(channel, error.reason)
            return false
        }
    }

    private func handle(_ result: ProduceResponse.Partition, _ batch: ProducerBatch) {
        let code = result.errorCode
        switch code {
        case .none:
            succeed(batch) { .stored(offset: result.baseOffset &+ Int64($0)) }
        case .duplicateSequenceNumber:
            succeed(batch) { _ in .storedEarlier }
        case .outOfOrderSequenceNumber where followsMissingBatch(batch):
            retry(batch, mayBeStored: false, code)
        case .unknownProducerId where batch.attempts == 1:
            // The broker has forgotten this producer id and did not store the batch. Send the batch under a new id.
            partitions[batch.partition].hasGap = true
            needsNewIdentity = true
            retry(batch, mayBeStored: false, code)
        case .messageTooLarge where batch.tickets.count > 1 && !batch.mayBeStored:
            split(batch)
        case _ where code.isRetriable:
            let topic = topics[partitions[batch.partition].topic].name
            let isRedirected = result.currentLeader.map {
                cluster.metadata.learn(leader: $0, of: topic, result.index)
            }
            if isRedirected != true { needsMetadata = true }
            retry(batch, mayBeStored: true, code, atOnce: isRedirected == true)
        default:
            let error = HoldfastError.refused(
                code: code.rawValue, name: code.name, detail: result.errorMessage ?? "")
            fail(batch, error)
        }
    }

    /// Halves a batch that exceeds the broker's `max.message.bytes`. The limit is per batch, so the halves may fit.
    private func split(_ batch: ProducerBatch) {
        let topic = partitions[batch.partition].topic
        topics[topic].batchBytes = min(topics[topic].batchBytes, batch.bytes.count / 2)
        do throws(RecordError) {
            replace(batch, by: try batch.halves(identity))
            // Count the split as a failure, so that the partition sends one batch at a time until one is stored. The
            // broker refuses later batches until it has stored both halves.
            partitions[batch.partition].failures = max(partitions[batch.partition].failures, 1)
        } catch {
            fail(batch, .malformed("a batch of this producer's own: \(error)"))
        }
    }

    /// True if an earlier batch of the partition is not stored yet, which explains an out-of-order error for `batch`.
    private func followsMissingBatch(_ batch: ProducerBatch) -> Bool {
        let partition = partitions[batch.partition]
        return partition.hasGap || !partition.isFirst(batch)
    }

    private func succeed(_ batch: ProducerBatch, _ outcome: (Int) -> Delivery.Outcome) {
        partitions[batch.partition].failures = 0
        finish(batch, outcome)
    }

    private func retry(
        _ batch: ProducerBatch, mayBeStored: Bool, _ code: KafkaErrorCode, atOnce: Bool = false
    ) {
        let position = batch.partition
        lastError = "\(topics[partitions[position].topic].name)-\(partitions[position].number): \(code)"
        batch.mayBeStored = mayBeStored
        partitions[position].requeue(batch)
        let pause = atOnce ? .zero : cluster.backoff(after: partitions[position].failures)
        partitions[position].failures += 1
        partitions[position].retryAt = network.now + pause
    }

    // MARK: Identity

    /// Requests a new producer id if there is none, or if the sequence numbers have a gap. Does nothing while any batch
    /// has an unknown outcome, because the broker would store that batch again under a new id.
    func renewIdentity(_ now: Instant) {
        guard settings.keepsSequences, pendingRecords > 0, identity == nil || needsNewIdentity,
            now >= identityRetryAt, !hasIndeterminateBatch
        else { return }
        do throws(RequestError) {
            let request = InitProducerIdRequest(transactionalId: nil, transactionTimeoutMs: Int32.max)
            let response = try cluster.exchange(request, InitProducerIdResponse.self, .any)
            if response.errorCode.isError {
                throw ClusterClient.failure(response.errorCode, "asking for a producer id")
            }
            begin(ProducerIdentity(id: response.producerId, epoch: response.producerEpoch))
        } catch {
            lastError = error.reason
            needsMetadata = true
            identityRetryAt = network.now + cluster.backoff(after: 2)
            if case .failed(let reason) = error { failAll(reason) }
        }
    }

    private var hasIndeterminateBatch: Bool {
        partitions.contains { !$0.inFlight.isEmpty || $0.waiting.contains(where: \.mayBeStored) }
    }

    private func begin(_ identity: ProducerIdentity) {
        self.identity = identity
        needsNewIdentity = false
        for position in partitions.indices {
            partitions[position].nextSequence = 0
            partitions[position].hasGap = false
            for batch in partitions[position].waiting { batch.baseSequence = nil }
        }
    }

    private func failAll(_ error: HoldfastError) {
        for position in partitions.indices {
            close(position)
            while let batch = partitions[position].waiting.popFirst() { fail(batch, error) }
        }
    }
}
