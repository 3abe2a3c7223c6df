import HoldfastBytes
import HoldfastKafkaWire
import HoldfastRecords

extension HoldfastConsumer {
    /// Sends a fetch request for the assigned partitions to each of their leaders, unless a fetch is in flight there.
    func sendFetches(_ now: Instant) {
        var byLeader: [Int32: [Int]] = [:]
        for (position, partition) in assigned.enumerated() where now >= partition.retryAt {
            guard let leader = cluster.metadata.leader(of: partition.topic, partition.number) else {
                recordError("no leader is known for \(partition.topic)-\(partition.number)")
                continue
            }
            byLeader[leader, default: []].append(position)
        }
        for leader in byLeader.keys.sorted() {
            guard let positions = byLeader[leader], let channel = channel(leader, positions, now),
                channel.connection.inFlight == 0
            else { continue }
            do throws(RequestError) {
                try channel.connection.enqueue(request(for: positions))
                try channel.connection.flush()
                channel.requested = positions.map { (assigned[$0].topic, assigned[$0].number, assigned[$0].position) }
            } catch {
                disconnect(channel, error)
            }
        }
    }

    private func request(for positions: [Int]) -> FetchRequest {
        var request = FetchRequest(
            maxWaitMs: Int32(clamping: settings.maximumWaitMilliseconds),
            minBytes: Int32(clamping: settings.minimumBytes), maxBytes: Int32(clamping: settings.maximumBytes))
        var rest = positions[...]
        while let first = rest.first {
            let topic = assigned[first].topic
            let own = rest.prefix { assigned[$0].topic == topic }
            rest = rest.dropFirst(own.count)
            request.append(topic: assigned[first].nameBytes, partitions: own.map { position in
                FetchRequest.Partition(
                    index: assigned[position].number, fetchOffset: assigned[position].position,
                    maxBytes: Int32(clamping: settings.maximumPartitionBytes))
            })
        }
        return request
    }

    private func channel(_ node: Int32, _ positions: [Int], _ now: Instant) -> ConsumerChannel? {
        if let channel = channels.first(where: { $0.node == node }) { return channel }
        do throws(RequestError) {
            let channel = ConsumerChannel(node: node, connection: try cluster.connect(to: node))
            channels.append(channel)
            return channel
        } catch {
            recordError(error.reason)
            if case .failed(let reason) = error { failure = reason }
            for position in positions { delay(position) }
            return nil
        }
    }

    private func disconnect(_ channel: ConsumerChannel, _ error: RequestError) {
        channels.removeAll { $0 === channel }
        recordError(error.reason)
        if case .failed(let reason) = error { failure = reason }
        for (position, partition) in assigned.enumerated()
        where cluster.metadata.leader(of: partition.topic, partition.number) == channel.node {
            delay(position)
        }
    }

    private func delay(_ position: Int) {
        assigned[position].retryAt = network.now + cluster.backoff(after: assigned[position].failures)
        assigned[position].failures += 1
    }

    func refreshMetadata(_ now: Instant) {
        guard needsMetadata, now >= metadataRetryAt, !assigned.isEmpty else { return }
        needsMetadata = false
        var topics: [String] = []
        for partition in assigned where !topics.contains(partition.topic) { topics.append(partition.topic) }
        do throws(RequestError) {
            try cluster.refresh(topics: topics, rotating: true)
            metadataFailures = 0
        } catch {
            recordError(error.reason)
            metadataFailures += 1
        }
        metadataRetryAt = network.now + cluster.backoff(after: metadataFailures)
    }

    // MARK: Responses

    func receiveResponses() {
        for channel in channels where channel.connection.inFlight > 0 {
            receiveResponse(channel, timeoutMilliseconds: 0)
        }
    }

    func waitForResponse(_ wait: Duration) {
        let busy = channels.filter { $0.connection.inFlight > 0 }
        let isBlockedByTime = needsMetadata || busy.isEmpty || assigned.contains { $0.failures > 0 }
        let milliseconds = Int(min(max(wait.wholeMilliseconds, 1), isBlockedByTime ? 5 : 1_000))
        guard !busy.isEmpty else { return network.pause(for: .milliseconds(milliseconds)) }
        // A blocking read waits for one connection only. So if there are several, wait for each of them briefly.
        for channel in busy { receiveResponse(channel, timeoutMilliseconds: busy.count == 1 ? milliseconds : 2) }
    }

    private func receiveResponse(_ channel: ConsumerChannel, timeoutMilliseconds: Int) {
        do throws(RequestError) {
            guard
                let response = try channel.connection.receive(
                    FetchResponse.self, timeoutMilliseconds: timeoutMilliseconds)
            else { return try checkRequestTimeout(channel) }
            if response.errorCode.isError { throw ClusterClient.failure(response.errorCode, "fetching") }
            for topic in response.topics {
                let name = topic.nameText
                for partition in response.partitions[topic.partitions] { handle(partition, of: name, channel) }
            }
        } catch {
            disconnect(channel, error)
        }
    }

    private func checkRequestTimeout(_ channel: ConsumerChannel) throws(RequestError) {
        let limit = Duration.milliseconds(max(settings.client.requestTimeoutMilliseconds, 0))
            + .milliseconds(max(settings.maximumWaitMilliseconds, 0))
        let now = network.now
        guard let sentAt = channel.connection.oldestSentAt, now - min(sentAt, now) > limit else { return }
        throw .lost(ConnectionError("\(channel.connection.address) has not answered a fetch"))
    }

    private func handle(_ result: FetchResponse.Partition, of topic: String, _ channel: ConsumerChannel) {
        guard let requested = channel.requested.first(where: { $0.number == result.index && $0.topic == topic }),
            let position = assigned.firstIndex(where: { $0.number == result.index && $0.topic == topic }),
            assigned[position].position == requested.offset
        else { return }
        switch result.errorCode {
        case .none: take(result, at: position)
        case .offsetOutOfRange: resetPosition(position)
        case let code where code.isRetriable || code == .unknownTopicOrPartition:
            recordError("\(topic)-\(result.index): \(code)")
            let isRedirected = result.currentLeader.map { cluster.metadata.learn(leader: $0, of: topic, result.index) }
            if isRedirected != true { delay(position) }
        case let code:
            failure = .refused(code: code.rawValue, name: code.name, detail: "fetching \(topic)-\(result.index)")
            delay(position)
        }
    }

    private func take(_ result: FetchResponse.Partition, at position: Int) {
        pendingError = nil
        assigned[position].failures = 0
        assigned[position].highWatermark = result.highWatermark
        guard case .inline(let bytes) = result.records, !bytes.isEmpty else { return }
        let from = assigned[position].position
        do throws(RecordError) {
            let (length, next) = try Self.wholeBatches(in: bytes, from: from)
            assigned[position].position = next
            if next > from {
                fetched.append(FetchedBatches(
                    topic: assigned[position].topic, partition: assigned[position].number, next: from,
                    bytes: bytes.slice(0, length)))
            }
        } catch {
            failure = .malformed("\(assigned[position].topic)-\(assigned[position].number) at \(from): \(error)")
            delay(position)
        }
    }

    /// Returns the total length of the complete batches in `bytes`, and the offset after their last record. Ignores a
    /// final batch that the fetch size limit has truncated.
    private static func wholeBatches(
        in bytes: ByteSlice, from: Int64
    ) throws(RecordError) -> (length: Int, next: Int64) {
        var length = 0
        var next = from
        while length < bytes.count {
            let header: RecordBatchHeader
            do throws(RecordError) {
                header = try RecordBatch.framedHeader(bytes.dropFirst(length))
            } catch {
                if case .truncated = error, length > 0 { break }
                throw error
            }
            guard header.lastOffsetDelta >= 0, header.lastOffset >= header.baseOffset, header.lastOffset < Int64.max
            else { throw .badRecordCount(header.recordCount, lastOffsetDelta: header.lastOffsetDelta) }
            length += header.totalLength
            next = max(next, header.lastOffset + 1)
        }
        return (length, next)
    }

    private func resetPosition(_ position: Int) {
        let (topic, number) = (assigned[position].topic, assigned[position].number)
        do throws(HoldfastError) {
            switch settings.outOfRange {
            case .earliest: assigned[position].position = try resolve(topic, number, .earliest)
            case .latest: assigned[position].position = try resolve(topic, number, .latest)
            case .fail:
                throw .refused(
                    code: KafkaErrorCode.offsetOutOfRange.rawValue, name: KafkaErrorCode.offsetOutOfRange.name,
                    detail: "\(topic)-\(number) has no offset \(assigned[position].position)")
            }
        } catch {
            failure = error
            delay(position)
        }
    }
}
