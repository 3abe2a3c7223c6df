extension BrokerState {
    mutating func apply(_ command: ProducerCommand, by author: Principal) -> ApplyResult {
        switch command {
        case .allocate(let bumping):
            if let refusal = producers.refusal(of: author) { return .refused(refusal) }
            // A transactional producer that does not give its transactional id gets a new producer id instead of a new
            // epoch.
            let isTransactional = bumping.map { transactions.slot(producer: $0.id) != nil } ?? false
            return .producer(
                producers.allocate(bumping: isTransactional ? nil : bumping, for: author, index: appliedIndex))
        case .expire(let time, let slots):
            let index = lastIndex(storedBy: time.saturatingAdding(-1))
            producers.expire(through: index)
            directory.expireProducers(through: index, in: slots)
            return .done
        case .startSeries(let random):
            producers.startSeries(random: random)
            return .done
        case .retire:
            producers.expire(through: .max)
            for slot in transactions.transactions.indices {
                // No producer has the highest epoch, and a new id follows it.
                transactions.update(slot) {
                    $0.producer.epoch = .max
                    $0.previous = nil
                }
            }
            return .done
        }
    }
}

extension TopicDirectory {
    fileprivate mutating func expireProducers(through index: UInt64, in range: SlotRange) {
        expireDeletedTopics(through: index)
        for slot in slots.positions(in: range) {
            for partition in topics[slot].partitions.indices {
                // The producers of open transactions stay: a batch that such a producer retries would be stored twice.
                let open = topics[slot].partitions[partition].transactions.open
                guard topics[slot].partitions[partition].producers.hasExpired(through: index, keeping: open) else {
                    continue
                }
                count(topics[slot].partitions[partition].producers, sign: -1)
                topics[slot].partitions[partition].producers.expire(through: index, keeping: open)
                count(topics[slot].partitions[partition].producers, sign: 1)
            }
        }
    }
}

extension Broker {
    /// Principal who may use a producer id; nil if this node knows of none.
    package func owner(ofProducer id: Int64) -> Principal? { state.producers.owner(of: id) }

    /// True if `ProducerCommand.expire` with this time would change the state.
    package func hasExpiredProducers(before time: Int64, in slots: SlotRange = .all) -> Bool {
        let index = state.lastIndex(storedBy: time.saturatingAdding(-1))
        return state.producers.hasExpired(through: index) || state.directory.hasDeletedTopic(through: index)
            || state.directory.slots.positions(in: slots).contains { position in
                state.directory.topics[position].partitions.contains {
                    $0.producers.hasExpired(through: index, keeping: $0.transactions.open)
                }
            }
    }
}
