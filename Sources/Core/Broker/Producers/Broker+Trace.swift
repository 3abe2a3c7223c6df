/// Finds out from the producer's state whether a record was committed.
extension Broker {
    /// Returns the commit status of a record; nil if its partition does not exist. The search relies on two guarantees
    /// of `apply`: in a partition, the epochs of a known producer never decrease, and the sequences of an epoch have no
    /// gap.
    package func trace(_ name: RecordIdentity, admission: Admission) -> RecordStatus? {
        guard let partition = partition(name.key) else { return nil }
        let known = trace(name, in: partition)
        switch known {
        case .stored, .storedBefore: return known
        case .inFlight, .absent, .forgotten: return admission.inFlight(name) ?? known
        }
    }

    private func trace(_ name: RecordIdentity, in partition: PartitionState) -> RecordStatus {
        let registered = state.producers.entry(of: name.producer.id)
        let isFenced = registered.map { name.producer.epoch < $0.epoch } ?? false
        // While all partitions remember the producer, an unknown record was never stored.
        let isRemembered = state.producers.entry(ofRemembered: name.producer.id) != nil
        let absent: (Bool) -> RecordStatus = { isComplete in
            isComplete ? .absent(isExcluded: isFenced) : .forgotten(before: partition.endOffset, isExcluded: isFenced)
        }
        guard let state = partition.producers.state(of: name.producer.id), state.epoch >= name.producer.epoch else {
            return absent(isRemembered)
        }
        if state.epoch > name.producer.epoch {
            return .forgotten(before: state.firstOffset, isExcluded: true)
        }
        switch state.lookUp(sequence: name.sequence) {
        case .at(let offset): return .stored(at: offset)
        case .before(let offset): return .storedBefore(offset)
        // If this producer state did not begin with sequence 0, the record may be from an earlier state that has
        // expired.
        case .ahead: return absent(isRemembered || state.firstStored == 0)
        case .unseen: return .forgotten(before: state.firstOffset, isExcluded: true)
        }
    }
}

extension Admission {
    /// Finds a record that this leader has accepted, but not applied yet; nil if there is none. The leader knows only
    /// the newest epoch of a producer. For a record of an older epoch, the result names the partition's last unapplied
    /// entry. The caller must repeat the search once that entry is applied.
    func inFlight(_ name: RecordIdentity) -> RecordStatus? {
        guard let partition = pendingPartition(of: name.key), let state = partition.producer(name.producer.id) else {
            return nil
        }
        if state.epoch > name.producer.epoch { return .inFlight(index: partition.lastEntry) }
        guard state.epoch == name.producer.epoch else { return nil }
        switch state.lookUp(sequence: name.sequence) {
        case .at(let offset): return .inFlight(index: partition.entry(holding: offset))
        case .before: return .inFlight(index: partition.lastEntry)
        case .ahead, .unseen: return nil
        }
    }
}
