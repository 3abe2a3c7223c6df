import HoldfastBroker
import HoldfastBytes
import HoldfastRecords

/// The permissions that each command needs. `Proposer.submit` asks this table at the moment at which it proposes.
extension Permissions {
    /// Throws `notAllowed` unless the client may make the change. A refusal is counted and logged.
    package func require(_ command: Command) throws(BrokerError) {
        if isNode { return }
        switch command {
        case .topics(let command): try require(command)
        case .records(.delete(let key, _)): try require(.delete, topic: key.topic)
        case .records(.checkpointImport): if mustRefuseImport { throw .notAllowed(.cluster) }
        case .producers(.allocate):
            if !allowWritingSomewhere { try require(.idempotentWrite, .cluster, AclResource.clusterName) }
        case .transactions(let command): try require(command)
        case .offsets(.commit(let group, let offsets)): try require(.read, group: group, offsets.map(\.key.topic))
        case .offsets(.pass(let group, let gaps)): try require(.read, group: group, gaps.map(\.key.topic))
        case .offsets(.delete(let group, let keys)): try require(.delete, group: group, keys.map(\.topic))
        case .groups(.begin(let group, let starts)): try require(.read, group: group, starts.map(\.key.topic))
        case .groups(.delete(let group)): try require(.delete, .group, group)
        case .groups(.lock(let group, _, let taken, _)): try require(.read, group: group, taken.map(\.topic))
        case .subscriptions(.start(let group, let topic, _, _, _)): try require(.read, group: group, [topic])
        case .subscriptions(.delete(let group, let topics)): try require(.delete, group: group, topics)
        case .access: try require(.alter, .cluster, AclResource.clusterName)
        case .rateQuotas, .configuration(.set(.brokers, _, _)):
            try require(.alterConfigs, .cluster, AclResource.clusterName)
        case .configuration(.set(.group(let group), _, _)): try require(.alterConfigs, .group, group)
        // Only nodes make these commands.
        case .records, .producers, .offsets, .groups, .accounts, .imports, .clock, .queues, .routing, .virtualHosts,
            .backups:
            throw .notAllowed(.cluster)
        }
    }

    private func require(_ command: TopicCommand) throws(BrokerError) {
        switch command {
        case .create(let name, _, _, let configs, _):
            if !allowCreating(topic: name) { try require(.create, .topic, name) }
            let mark = configs.first { $0.name == ImportMark.settingName }?.value
            if mark.flatMap(ImportMark.init)?.isFinished == false { try require(importing: name) }
        case .delete(let topic): try require(.delete, topic: topic)
        case .addPartitions(let topic, _): try require(.alter, topic: topic)
        case .configure(let topic, let changes, let replacesAll):
            try require(.alterConfigs, topic: topic)
            for change in changes where change.name == ImportMark.settingName {
                let old = broker.topic(number: topic)?.overrides.first { $0.name == change.name }
                try require(changingImportMark: old?.value, to: change.value)
            }
            guard let name = broker.name(ofTopic: topic) else { return }
            if broker.settings(ofTopic: topic).isImporting,
                changes.contains(where: { $0.name == ImportMark.failureName })
            {
                try require(importing: name)
            }
            guard deny(.delete, .topic, name) else { return }
            if broker.removesMore(fromTopic: topic, after: changes, replacesAll: replacesAll) {
                try require(.delete, .topic, name)
            }
        case .addSources: throw .notAllowed(.cluster)
        }
    }

    /// Whether the client may not begin, fill or end an import. If so, this counts and logs a refusal. An import skips
    /// the checks for producers, so it needs the permission that Kafka's brokers have for replication.
    package var mustRefuseImport: Bool { mustRefuse(.clusterAction, .cluster, AclResource.clusterName) }

    /// Requires all that an import will need until its cutover, so that a dry run notices what is missing.
    private func require(importing topic: ByteString) throws(BrokerError) {
        if mustRefuseImport { throw .notAllowed(.cluster) }
        for operation in [AclOperation.read, .write, .delete, .alter, .alterConfigs] {
            try require(operation, .topic, topic)
        }
    }

    /// Only a mark of a running import is protected. Tools that manage topics copy and delete the other values.
    private func require(changingImportMark old: ByteString?, to new: ByteString?) throws(BrokerError) {
        let isRunning = [old, new].contains { $0.flatMap(ImportMark.init)?.isFinished == false }
        if old != new, isRunning, mustRefuseImport { throw .notAllowed(.cluster) }
    }

    private func require(_ command: TransactionCommand) throws(BrokerError) {
        switch command {
        case .initialize(let name, _, _), .restore(let name): try require(.write, .transactionalID, name)
        case .add(let name, let producer, let partitions, let group):
            try require(transaction: name, of: producer)
            try require(.write, topics: partitions.map(\.topic))
            if let group { try require(.read, .group, group) }
        case .addOffsets(let name, let producer, let group, let offsets):
            try require(transaction: name, of: producer)
            try require(.read, group: group, offsets.map(\.key.topic))
        // As in Kafka, the user need not be the one who has begun the transaction.
        case .end(let end): try require(.write, .transactionalID, end.name)
        case .expire, .evict: throw .notAllowed(.cluster)
        }
    }

    private func require(transaction name: ByteString, of producer: ProducerIdentity) throws(BrokerError) {
        try require(.write, .transactionalID, name)
        guard let owner = broker.owner(ofProducer: producer.id), !allowActing(for: owner) else { return }
        auditRefusal("write", "producer id \(producer.id)")
        throw .notAllowed(.transactionalID)
    }

    /// Requires `operation` on the group, and permission to read each of the topics.
    private func require(_ operation: AclOperation, group: ByteString, _ topics: [UInt32]) throws(BrokerError) {
        try require(operation, .group, group)
        try require(.read, topics: topics)
    }

    private func require(_ operation: AclOperation, topics: [UInt32]) throws(BrokerError) {
        var last: UInt32?
        for topic in topics where topic != last {
            try require(operation, topic: topic)
            last = topic
        }
    }

    /// A topic that does not exist needs no permission: the broker refuses the command, or leaves the topic out.
    private func require(_ operation: AclOperation, topic: UInt32) throws(BrokerError) {
        if !areUnlimited, let name = broker.name(ofTopic: topic) { try require(operation, .topic, name) }
    }

    private func require(_ operation: AclOperation, _ type: AclResourceType, _ name: ByteString) throws(BrokerError) {
        if mustRefuse(operation, type, name) { throw .notAllowed(type) }
    }
}
