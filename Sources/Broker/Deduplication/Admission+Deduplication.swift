import HoldfastBytes

/// State of the earlier message with some id, at the end of the leader's log.
package enum Original: Equatable, Sendable {
    case committed(partition: UInt32, offset: Int64)
    /// The message is not committed yet, but will be if any later entry of this leader is.
    case accepted
    /// The message is in the open transaction of this producer.
    case open(producer: Int64)
}

/// Id of a message for the queues that is no repeat.
package struct NewID: Sendable {
    package let digest: IDDigest

    package init(_ digest: IDDigest) { self.digest = digest }
}

extension Admission {
    /// Finds the message that has this id in the topic's window; nil if there is none. It changes nothing: `mutating`
    /// only keeps a caller in another module from copying the whole `Admission` for each message.
    package mutating func original(of id: IDDigest, in topic: UInt32, _ broker: Broker) -> Original? {
        broker.state.dedup.shared(topic).flatMap { original(of: id, in: $0) }
    }

    @inline(__always) private func original(of id: IDDigest, in window: CopyOnWrite<DedupWindow>) -> Original? {
        if ids.reservedIDs.contains(id) || ids.acceptedIDs.contains(id) { return .accepted }
        if let producer = ids.producerOfID[id] { return original(inTransactionOf: producer) }
        guard window.value.index.mayContain(id), let found = window.value.find(id) else { return nil }
        if found.producer >= 0 { return original(inTransactionOf: found.producer) }
        return .committed(partition: found.partition, offset: found.offset)
    }

    private func original(inTransactionOf producer: Int64) -> Original? {
        guard let commits = transactions.endCommits(producer) else { return .open(producer: producer) }
        return commits ? .accepted : nil
    }

    /// Positions of the repeats in a batch; nil if another producer's open transaction has one of its ids. `earlier`
    /// collects the ids of the request; it may be nil if the request has only one.
    package func repeats(
        in batch: ProducedIDs.Batch, of topic: UInt32, earlier: inout Set<IDDigest>?, _ broker: Broker
    ) -> [UInt32]? {
        guard let window = broker.state.dedup.shared(topic) else { return [] }
        var positions: [UInt32] = []
        for (number, id) in batch.ids.enumerated() {
            window.value.index.prefetch(batch.ids, at: number)
            switch original(of: id.digest, in: window) {
            case .open(let producer) where producer != batch.transaction: return nil
            case .some: positions.append(id.position)
            case nil: if earlier?.insert(id.digest).inserted == false { positions.append(id.position) }
            }
        }
        return positions
    }

    /// Turns the repeats into gaps. `maximumBytes` is the topic's limit for a batch.
    func removingRepeats(
        from produced: ProducedIDs, maximumBytes: Int, _ broker: Broker
    ) throws(BrokerError) -> ProducedIDs {
        var result = produced
        let topic = produced.hasher.topic
        var earlier = produced.count > 1 ? Set<IDDigest>(minimumCapacity: 2 * produced.count) : nil
        for number in produced.batches.indices {
            guard let positions = repeats(in: produced.batches[number], of: topic, earlier: &earlier, broker)
            else { throw .originalInTransaction }
            if !positions.isEmpty, broker.state.refusesGaps(in: topic) { throw .queueFull }
            // Compression can give a larger batch than the producer's.
            let size = produced.batches[number].bytesWithoutRepeats.count
            if size > maximumBytes { throw .messageTooLarge(size: size, limit: maximumBytes) }
            if positions == produced.batches[number].repeats { continue }
            if produced.batches[number].needsCompression(toRemove: positions) { throw .entryFull }
            do { try result.batches[number].remove(positions) } catch { throw .unreadableRecords }
        }
        return result
    }
}
