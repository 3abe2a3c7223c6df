import HoldfastBytes
import HoldfastKafkaWire
import HoldfastRecords

extension HoldfastProducer {
    func sendReady(_ now: Instant) {
        guard pendingRecords > 0, !settings.keepsSequences || identity != nil else { return }
        for position in partitions.indices {
            while isReady(position, now), let lane = lane(for: position, now) {
                guard let batch = takeReady(position) else { break }
                guard transmit(batch, on: lane) else { break }
            }
        }
        for lane in lanes.open where lane.connection.hasOutput { flush(lane) }
    }

    /// Whether a partition may send a batch now. After a failure it sends one at a time: the broker refuses every batch
    /// that follows a missing one.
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
        if needsNewIdentity { return partitions[position].takeUndecided() }
        if partitions[position].waiting.isEmpty { close(position) }
        return partitions[position].waiting.popFirst()
    }

    /// Connection to the leader of the partition; nil if there is none now.
    private func lane(for position: Int, _ now: Instant) -> ProducerLane? {
        let partition = partitions[position]
        guard let node = cluster.metadata.leader(of: topics[partition.topic].name, partition.number) else {
            lastTrouble = "no leader is known for \(topics[partition.topic].name)-\(partition.number)"
            needsLeaders = true
            return nil
        }
        if let lane = lanes[node] { return lane }
        guard lanes.mayTry(node, now) else { return nil }
        do throws(ExchangeFailure) {
            let lane = ProducerLane(node: node, connection: try cluster.connect(to: node))
            lanes.add(lane)
            return lane
        } catch {
            let pause = cluster.backoff(after: lanes.failureCount(node))
            lanes.noteFailure(node, retryAt: network.now + pause)
            lastTrouble = error.reason
            needsLeaders = true
            return nil
        }
    }

    /// Adds a batch to the output of the connection `lane`. Returns false if the batch or the connection fails.
    private func transmit(_ batch: ProducerBatch, on lane: ProducerLane) -> Bool {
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
            giveUp(batch, error)
            return false
        }
        do throws(ExchangeFailure) {
            try lane.connection.enqueue(request, expectsAnswer: isConfirmed)
        } catch {
            giveUp(batch, .unsupported(error.reason))
            return false
        }
        if isConfirmed {
            lane.batches.append(batch)
            partitions[position].inFlight.append(batch)
        } else {
            lane.unconfirmed.append(batch)
        }
        if lane.connection.outputBytes >= Self.flushThreshold { return flush(lane) }
        return true
    }

    private static let flushThreshold = 1 << 20

    @discardableResult
    private func flush(_ lane: ProducerLane) -> Bool {
        do throws(ExchangeFailure) {
            try lane.connection.flush()
        } catch {
            lose(lane, error.reason)
            return false
        }
        for batch in lane.unconfirmed { finish(batch) { _ in .unconfirmed } }
        lane.unconfirmed = []
        return true
    }

    /// Gives up a connection. Its unanswered batches are sent again; the broker recognises those that it has stored.
    func lose(_ lane: ProducerLane, _ reason: String) {
        lanes.remove(lane)
        lastTrouble = reason
        needsLeaders = true
        let batches = Array(lane.batches) + lane.unconfirmed
        let retryAt = network.now + cluster.backoff(after: 0)
        for batch in batches {
            batch.mayBeStored = true
            partitions[batch.partition].endFlight(of: batch)
            partitions[batch.partition].putBack(batch)
            partitions[batch.partition].failures = max(partitions[batch.partition].failures, 1)
            partitions[batch.partition].retryAt = retryAt
        }
    }

    /// Reports a batch as failed. Its sequence numbers may then be missing, so the producer needs a new id.
    func giveUp(_ batch: ProducerBatch, _ error: HoldfastError) {
        partitions[batch.partition].endFlight(of: batch)
        if batch.baseSequence != nil {
            partitions[batch.partition].hasGap = true
            needsNewIdentity = true
        }
        finish(batch) { _ in .failed(error, mayBeStored: batch.mayBeStored) }
    }

    // MARK: Time

    /// Gives up waiting batches that are older than the delivery timeout. Batches that were sent wait for their answer.
    func expire(_ now: Instant) {
        let limit = Duration.milliseconds(max(settings.deliveryTimeoutMilliseconds, 0))
        for position in partitions.indices {
            if let open = partitions[position].open, now - open.createdAt > limit { close(position) }
            while let batch = partitions[position].waiting.first, now - batch.createdAt > limit {
                _ = partitions[position].waiting.popFirst()
                giveUp(batch, .timedOut(operation: "delivering a record", reason: lastTrouble))
            }
        }
    }

    func dropSilentLanes(_ now: Instant) {
        let limit = Duration.milliseconds(max(settings.client.requestTimeoutMilliseconds, 1))
        for lane in lanes.open {
            guard let sentAt = lane.connection.oldestSentAt, now - min(sentAt, now) > limit else { continue }
            lose(lane, "\(lane.connection.address) has not answered within \(limit.wholeMilliseconds) ms")
        }
    }

    func refreshLeaders(_ now: Instant) {
        guard needsLeaders, pendingRecords > 0, now >= leadersRetryAt else { return }
        needsLeaders = false
        do throws(ExchangeFailure) {
            try cluster.refresh(topics: topics.map(\.name), rotating: true)
            leaderFailures = 0
            for topic in topics.indices { addPartitions(to: topic) }
        } catch {
            lastTrouble = error.reason
            leaderFailures += 1
            needsLeaders = true
        }
        leadersRetryAt = network.now + cluster.backoff(after: leaderFailures)
    }

    /// Waits for an answer for at most `wait`, and less if a batch can become ready earlier.
    func waitForAnswer(_ wait: Duration) {
        let isBlockedByTime = partitions.contains { partition in
            (partition.open != nil || !partition.waiting.isEmpty) && partition.inFlight.count < settings.inFlightLimit
        }
        let step = isBlockedByTime ? Int64(min(max(settings.lingerMilliseconds, 1), 5)) : 100
        let milliseconds = Int(min(max(wait.wholeMilliseconds, 1), step))
        let busy = lanes.open.filter { $0.connection.inFlight > 0 }
        guard !busy.isEmpty else { return network.pause(for: .milliseconds(milliseconds)) }
        // A blocking read waits for one connection only. So if there are several, wait for each of them briefly.
        for lane in busy {
            takeAnswer(lane, timeoutMilliseconds: busy.count == 1 ? milliseconds : 1)
        }
    }
}

extension ExchangeFailure {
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
