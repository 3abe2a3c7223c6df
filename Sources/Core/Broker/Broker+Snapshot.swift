import HoldfastBytes

/// Snapshots: the broker's state as bytes. Only the offset indexes (`PartitionIndex`) may differ between nodes.
extension Broker {
    /// Returns the snapshot in chunks. This may take long: use a copy of the broker on another thread.
    package func encodeSnapshot() -> [ByteSlice] { state.encode(hasIndex: true).pieces }

    package init(snapshot: ByteSlice) throws(DecodeError) {
        var reader = ByteReader(snapshot)
        self.init(try BrokerState(from: &reader))
    }

    /// Returns the version of the snapshot whose first bytes are `start`, if this build cannot read that version; else
    /// nil.
    package static func unknownSnapshotVersion(_ start: ByteSlice) -> UInt32? {
        guard start.count >= 2 else { return nil }
        let version = UInt32(start[0]) << 8 | UInt32(start[1])
        return version == BrokerState.snapshotVersion ? nil : version
    }

    /// Hash of the state without offset indexes and `TermHistory`. It is equal after the same commands.
    package func digest() -> UInt64 { checksum().digest }

    /// Encodes the state for `digest`, one chunk at a time. This may take long, like `encodeSnapshot`.
    package func checksum() -> StateChecksum { state.encode(hasIndex: false).checksum }

    /// Snapshot version and level, which together define the encoding. Digests of different formats always differ.
    package var digestFormat: UInt32 { UInt32(BrokerState.snapshotVersion) << 16 | UInt32(level.rawValue) }
}

extension BrokerState {
    static let snapshotVersion: UInt16 = 27

    fileprivate func encode(hasIndex: Bool) -> SnapshotWriter {
        var snapshot = SnapshotWriter(hasIndex: hasIndex)
        snapshot.writer.uint16(Self.snapshotVersion)
        snapshot.writer.write(appliedIndex, appliedTerm, clock, unconfirmedSince, storageTimes)
        snapshot.writer.uint16(level.rawValue)
        producers.encode(into: &snapshot)
        directory.encode(into: &snapshot)
        offsets.encode(into: &snapshot)
        groups.encode(into: &snapshot)
        configs.encode(into: &snapshot)
        rateQuotas.encode(into: &snapshot)
        transactions.encode(into: &snapshot)
        access.acls.encode(into: &snapshot)
        access.users.encode(into: &snapshot)
        access.accounts.encode(into: &snapshot)
        access.keys.encode(into: &snapshot)
        access.epochs.encode(into: &snapshot)
        access.tokenUsers.encode(into: &snapshot)
        routing.encode(into: &snapshot)
        dedup.encode(into: &snapshot)
        locks.groups.encode(into: &snapshot)
        sessions.encode(into: &snapshot)
        virtualHosts.encode(into: &snapshot)
        subscriptions.encode(into: &snapshot)
        snapshot.writer.write(losses)
        formerReaders.encode(into: &snapshot)
        snapshot.writer.write(lastImport, backups)
        if hasIndex { snapshot.writer.write(terms) }
        if level >= .test { snapshot.writer.write(testMark) }
        _ = snapshot.finish()
        return snapshot
    }

    fileprivate init(from reader: inout ByteReader) throws(DecodeError) {
        let version = try reader.uint16()
        // A build with another snapshot version may apply some commands differently. If this node continued from such a
        // snapshot, its state could diverge from that of the other nodes.
        guard version == Self.snapshotVersion else {
            throw .badValue("snapshot version, for this program,", Int64(version))
        }
        appliedIndex = try reader.read()
        appliedTerm = try reader.read()
        clock = try reader.read()
        unconfirmedSince = try reader.read()
        storageTimes = try reader.read()
        level = ClusterLevel(rawValue: try reader.uint16())
        guard ClusterLevel.supportedInTests.contains(level) else {
            throw .badValue("cluster level, for this program,", Int64(level.rawValue))
        }
        producers = try ProducerRegistry(from: &reader)
        directory = try TopicDirectory(from: &reader)
        offsets = try NameTable(from: &reader)
        groupsByTopic = GroupsByTopic(offsets.elements, directory)
        groups = try NameTable(from: &reader)
        configs = try ConfigTable(from: &reader)
        rateQuotas = try RateQuotaTable(from: &reader)
        transactions = try TransactionDirectory(from: &reader)
        access.acls = try AclTable(from: &reader)
        access.users = try ScramUsers(from: &reader)
        access.accounts = try AccountTable(from: &reader)
        access.keys = try NameTable(from: &reader)
        access.epochs = try NameTable(from: &reader)
        access.tokenUsers = try TokenUsers(from: &reader)
        routing = try RoutingTable(from: &reader, directory)
        dedup = try DedupWindows(from: &reader, directory)
        locks = try LockTable(from: &reader)
        sessions = try SessionTable(from: &reader)
        virtualHosts = try VirtualHostTable(from: &reader)
        subscriptions = try SubscriptionTable(from: &reader)
        losses = try reader.read()
        formerReaders = try FormerReaders(from: &reader)
        lastImport = try reader.read()
        backups = try reader.read()
        terms = try reader.read()
        if level >= .test { testMark = try reader.read() }
        try reader.requireEnd()
        directory.resolveSettings(defaults: configs.topicDefaults)
        for topic in directory.topics {
            for partition in topic.partitions { try requireApplied(partition) }
        }
        directory.rebuildUnsealedList()
    }

    /// Throws if the partition has batches from a later log entry or leader epoch than the last applied ones.
    private func requireApplied(_ partition: PartitionState) throws(DecodeError) {
        for number in 0..<partition.runCount {
            let run = partition.run(number)
            guard let last = run.last?.index ?? run.checkpoints.last?.lastIndex, last > appliedIndex else { continue }
            throw .badValue("entry index", Int64(truncatingIfNeeded: last))
        }
        if let latest = partition.leaderEpochs.latest, latest > LeaderEpochs.epoch(of: appliedTerm) {
            throw .badValue("leader epoch", Int64(latest))
        }
    }
}
