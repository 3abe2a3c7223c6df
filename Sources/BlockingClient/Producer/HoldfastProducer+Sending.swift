import HoldfastBytes
import HoldfastKafkaWire
import HoldfastRecords

extension HoldfastProducer {
    func sendReady(_ now: Instant) {
        guard pendingRecords > 0, !settings.keepsSequences || identity != nil else { return }
        for position in partitions.indices {
            while isReady(position, now), let channel = channel(for: position, now) {
                guard let batch = takeReady(position) else { break }
                guard transmit(batch, on: channel) else { break }
            }
        }
        for channel in channels.open where channel.connection.hasOutput { flush(channel) }
    }

    /// Whether a partition may send a batch now. After a failure only one batch may be in flight, because the broker
    /// refuses every batch that follows a missing sequence number.
    private func isReady(_ position: Int, _ now: Instant) -> Bool {
        let partition = partitions[position]
        guard now >= partition.retryAt else { return false }
        let limit = partition.failures > 0 ? 1 : settings.inFlightLimit
        guard partition.inFlight.count < limit else { return false }
        if needsNewIdentity { return partition.waiting.contains(where: \.mayBeStored) }
        if !partition.waiting.isEmpty { return true }
        guard let open = partition.open else { return false }
        return isFlushing || now - open.createdAt >= .milliseconds(max(settings.lingerMilliseconds, 0))
    }

    private func takeReady(_ position: Int) -> ProducerBatch? {
        if needsNewIdentity { return partitions[position].takeIndeterminate() }
        if partitions[position].waiting.isEmpty { close(position) }
        return partitions[position].waiting.popFirst()
    }

    /// Connection to the leader of the partition; nil if there is none now.
    private func channel(for position: Int, _ now: Instant) -> ProducerChannel? {
        let partition = partitions[position]
        guard let node = cluster.metadata.leader(of: topics[partition.topic].name, partition.number) else {
            lastError = "no leader is known for \(topics[partition.topic].name)-\(partition.number)"
            needsMetadata = true
            return nil
        }
        if let channel = channels[node] { return channel }
        guard channels.mayConnect(node, now) else { return nil }
        do throws(RequestError) {
            let channel = ProducerChannel(node: node, connection: try cluster.connect(to: node))
            channels.add(channel)
            return channel
        } catch {
            let pause = cluster.backoff(after: channels.failureCount(node))
            channels.recordFailure(node, retryAt: network.now + pause)
            lastError = error.reason
            needsMetadata = true
            return nil
        }
    }

    /// Adds a batch to the output of `channel`. Returns false if the batch or the connection fails.
    private func transmit(_ batch: ProducerBatch, on channel: ProducerChannel) -> Bool {
        let position = batch.partition
        if let identity, batch.baseSequence == nil {
            let sequence = partitions[position].nextSequence
            batch.baseSequence = sequence
            partitions[position].nextSequence = ProducerPartition.sequence(sequence, after: batch.tickets.count)
            RecordBatch.stamp(producer: identity.id, epoch: identity.epoch, baseSequence: sequence, in: batch.bytes)
        }
        let isConfirmed = settings.acknowledgement != .none
        var request = ProduceRequest(
            acks: settings.acknowledgement.code,
            timeoutMs: Int32(clamping: max(settings.client.requestTimeoutMilliseconds * 3 / 4, 1)))
        batch.attempts += 1
        do throws(HoldfastError) {
            let records = try settings.compression.apply(to: batch.bytes)
            request.append(
                topic: topics[partitions[position].topic].nameBytes,
                partitions: [.init(index: partitions[position].number, records: records)])
        } catch {
            fail(batch, error)
            return false
        }
        do throws(RequestError) {
            try channel.connection.enqueue(request, expectsResponse: isConfirmed)
        } catch {
            fail(batch, .unsupported(error.reason))
            return false
        }
        if isConfirmed {
            channel.batches.append(batch)
            partitions[position].inFlight.append(batch)
        } else {
            channel.unconfirmed.append(batch)
        }
        if channel.connection.outputBytes >= Self.flushThreshold { return flush(channel) }
        return true
    }

    private static let flushThreshold = 1 << 20

    @discardableResult
    private func flush(_ channel: ProducerChannel) -> Bool {
        do throws(RequestError) {
            try channel.connection.flush()
        } catch {
            disconnect(channel, error.reason)
            return false
        }
        for batch in channel.unconfirmed { finish(batch) { _ in .unconfirmed } }
        channel.unconfirmed = []
        return true
    }

    /// Drops a connection and queues its in-flight batches for a retry.
    func disconnect(_ channel: ProducerChannel, _ reason: String) {
        channels.remove(channel)
        lastError = reason
        needsMetadata = true
        let batches = Array(channel.batches) + channel.unconfirmed
        let retryAt = network.now + cluster.backoff(after: 0)
        for batch in batches {
            batch.mayBeStored = true
            partitions[batch.partition].removeInFlight(of: batch)
            partitions[batch.partition].requeue(batch)
            partitions[batch.partition].failures = max(partitions[batch.partition].failures, 1)
            partitions[batch.partition].retryAt = retryAt
        }
    }

    /// Reports a batch as failed. If it had sequence numbers, they may leave a gap, so a new producer id is requested.
    func fail(_ batch: ProducerBatch, _ error: HoldfastError) {
        partitions[batch.partition].removeInFlight(of: batch)
        if batch.baseSequence != nil {
            partitions[batch.partition].hasGap = true
            needsNewIdentity = true
        }
        finish(batch) { _ in .failed(error, mayBeStored: batch.mayBeStored) }
    }

    // MARK: Time

    /// Fails waiting batches that are older than the delivery timeout. Batches in flight wait for their response.
    func expire(_ now: Instant) {
        let limit = Duration.milliseconds(max(settings.deliveryTimeoutMilliseconds, 0))
        for position in partitions.indices {
            if let open = partitions[position].open, now - open.createdAt > limit { close(position) }
            while let batch = partitions[position].waiting.first, now - batch.createdAt > limit {
                _ = partitions[position].waiting.popFirst()
                fail(batch, .timedOut(operation: "delivering a record", reason: lastError))
            }
        }
    }

    func dropTimedOutChannels(_ now: Instant) {
        let limit = Duration.milliseconds(max(settings.client.requestTimeoutMilliseconds, 1))
        for channel in channels.open {
            guard let sentAt = channel.connection.oldestSentAt, now - min(sentAt, now) > limit else { continue }
            disconnect(channel, "\(channel.connection.address) has not answered within \(limit.wholeMilliseconds) ms")
        }
    }

    func refreshMetadata(_ now: Instant) {
        guard needsMetadata, pendingRecords > 0, now >= metadataRetryAt else { return }
        needsMetadata = false
        do throws(RequestError) {
            try cluster.refresh(topics: topics.map(\.name), rotating: true)
            metadataFailures = 0
            for topic in topics.indices { addPartitions(to: topic) }
        } catch {
            lastError = error.reason
            metadataFailures += 1
            needsMetadata = true
        }
        metadataRetryAt = network.now + cluster.backoff(after: metadataFailures)
    }

    /// Waits up to `wait` for a response. Returns earlier if a batch may become ready to send.
    func waitForResponse(_ wait: Duration) {
        let isBlockedByTime = partitions.contains { partition in
            (partition.open != nil || !partition.waiting.isEmpty) && partition.inFlight.count < settings.inFlightLimit
        }
        let step = isBlockedByTime ? Int64(min(max(settings.lingerMilliseconds, 1), 5)) : 100
        let milliseconds = Int(min(max(wait.wholeMilliseconds, 1), step))
        let busy = channels.open.filter { $0.connection.inFlight > 0 }
        guard !busy.isEmpty else { return network.pause(for: .milliseconds(milliseconds)) }
        // A blocking read waits for one connection only. So if there are several, wait for each of them briefly.
        for channel in busy {
            receiveResponse(channel, timeoutMilliseconds: busy.count == 1 ? milliseconds : 1)
        }
    }
}

extension RequestError {
    var reason: String {
        switch self {
        case .unreachable(let reason): reason
        case .lost(let lost): lost.reason
        case .retriable(let why): why
        case .unknownTopic(let name): "no broker knows topic '\(name)'"
        case .failed(let error): error.description
        }
    }
}
