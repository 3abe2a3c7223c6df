import HoldfastBytes

extension Command {
    /// Returns an error if the command needs a higher level than `level`: some nodes may be unable to apply it.
    package func refusal(at level: ClusterLevel) -> BrokerError? {
        let needed = self.level
        return needed > max(level, .first) ? .levelTooLow(needed: needed, current: level) : nil
    }

    /// Lowest level at which every node applies the command in the same way. The switch has no default, so that a new
    /// command does not compile without a level.
    private var level: ClusterLevel {
        switch self {
        case .topics(.create(_, _, _, let configs, _)): ConfigCatalog.ofTopics.level(of: configs.map(\.name))
        case .topics(.configure(_, let changes, _)): ConfigCatalog.ofTopics.level(of: changes.map(\.name))
        case .configuration(.set(.brokers, let changes, _)):
            ConfigCatalog.ofTopics.level(of: changes.compactMap { ConfigCatalog.topicName(ofBrokerSetting: $0.name) })
        case .configuration(.set(.group, let changes, _)): ConfigCatalog.ofSubscriptions.level(of: changes.map(\.name))
        case .access(.add(let bindings)): bindings.contains { $0.rule.network != nil } ? .second : .first
        case .access(.setSealedKey), .access(.endSession), .offsets(.evict), .groups(.begin),
            .records(.checkpointImport):
            .second
        case .topics(.delete), .topics(.addPartitions), .topics(.addSources),
            .records(.produce), .records(.delete), .records(.expire), .records(.replace), .records(.expireIDs),
            .records(.addRemoteSegment),
            .producers(.allocate), .producers(.expire), .producers(.evict), .producers(.startSeries),
            .producers(.retire),
            .transactions(.initialize), .transactions(.add), .transactions(.addOffsets), .transactions(.end),
            .transactions(.expire), .transactions(.evict), .transactions(.restore),
            .offsets(.commit), .offsets(.delete), .offsets(.expire), .offsets(.pass),
            .groups(.store), .groups(.change), .groups(.delete), .groups(.lock),
            .access(.remove), .access(.setCredential), .access(.setAccessKey), .access(.endLogins),
            .accounts(.set), .accounts(.delete), .accounts(.completeCredentials), .accounts(.setPermission),
            .accounts(.deletePermission), .accounts(.setGroups),
            .imports(.begin), .imports(.advance), .imports(.setPolicies), .rateQuotas(.set), .clock(.confirm),
            .queues(.declare), .queues(.declareExclusive), .queues(.declareInternal), .queues(.update),
            .routing(.declare), .routing(.delete), .routing(.bind), .routing(.unbind),
            .virtualHosts(.set), .virtualHosts(.adopt), .virtualHosts(.beginDeletion), .virtualHosts(.endDeletion),
            .virtualHosts(.changePolicy(_, .set)), .virtualHosts(.changePolicy(_, .delete)), .virtualHosts(.mute),
            .subscriptions(.start), .subscriptions(.delete),
            .backups(.recordBackup), .backups(.saveRestore), .backups(.endRestore), .backups(.resumeExpiry),
            .backups(.timeline(.begin)), .backups(.timeline(.addWriter)), .backups(.timeline(.mark)),
            .backups(.timeline(.skip)), .backups(.timeline(.addBaseBackup)), .backups(.timeline(.expire)),
            .backups(.timeline(.releaseRemoteSegments)):
            .first
        }
    }
}
