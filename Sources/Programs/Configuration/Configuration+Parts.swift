import HoldfastAccess
import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastLogStore
import HoldfastNode
import HoldfastPorts
import HoldfastRaft
import HoldfastSystemIO

extension Configuration {
    package var nodeSettings: NodeSettings {
        var settings = NodeSettings()
        settings.peers = peers.keys.map(\.rawValue).sorted()
        settings.startupWait = .seconds(2)
        settings.raft.electionTicks = max(electionMilliseconds / settings.tickMilliseconds, 2)
        settings.raft.heartbeatTicks = max(heartbeatMilliseconds / settings.tickMilliseconds, 1)
        settings.raft.checksInvariants = false
        settings.log = LogStoreSettings(segmentBytes: UInt64(segmentBytes))
        settings.minimumFreeBytes = UInt64(minimumFreeBytes)
        settings.watermarkFollowsSnapshots = minimumFreeBytes > 0 && spoolBytes == nil
        settings.maximumHeldBytes = UInt64(maximumHeldBytes)
        settings.maximumLogBytes = UInt64(spoolBytes ?? 0)
        if spoolBytes != nil { settings.configureForSpool() }
        settings.cacheBytes = cacheBytes
        settings.snapshotIntervalBytes = snapshotBytes
        settings.levels = levels
        settings.rewriteCheckInterval = rewriteCheckInterval
        // An entry that does not fit leaves the rest of its segment unused.
        settings.rewriteStepBytes = min(settings.rewriteStepBytes, segmentBytes / 16)
        settings.tasks = tasks
        settings.backup = backup
        settings.tiering.minimumPackBytes = packBytes
        settings.tiering.maximumPackBytes = 2 * packBytes
        settings.tiering.packsInFlight = max(memory.scaled(settings.tiering.packsInFlight), 1)
        settings.tiering.checkInterval = min(settings.tiering.checkInterval, backup.uploadInterval)
        for resource in Resource.allCases { settings.limits[resource] = memory.scaled(settings.limits[resource]) }
        settings.queueReadAheadBytes = memory.scaled(settings.queueReadAheadBytes)
        settings.packReading.cacheBytes = memory.scaled(settings.packReading.cacheBytes)
        // A small cache needs room for the blocks ahead, too. Halves still begin where the chunks of a store do.
        while settings.packReading.blockBytes > max(settings.packReading.cacheBytes / 8, 1 << 20) {
            settings.packReading.blockBytes /= 2
        }
        settings.dedupBytes = dedupBytes
        settings.limits[.largeRequests] = arrivingRequestBytes
        settings.limits[.grpcRequests] = max(arrivingRequestBytes, HTTP2Memory.minimumBytes)
        settings.limits[.unreadResponses] = unreadResponseBytes
        settings.commitTarget = commitTarget
        let listeners = access.listeners.compactMap { port in
            port.advertised.map { ListenerAddress(port.listener.name, $0.endpoint) }
        }
        settings.advertisement = Advertisement(rack: rack, listeners: listeners)
        for client in access.protocols { client.configure(&settings, self) }
        return settings
    }

    package var gatewaySettings: GatewaySettings {
        var settings = GatewaySettings()
        settings.access = access.settings
        settings.idleMilliseconds = idleMilliseconds
        settings.requiresImport = access.definitionsFile != nil
        return settings
    }
}

extension BackupSettings {
    init(_ values: SettingValues) throws(ConfigurationError) {
        self.init()
        let hours = try values.integer("backup-keep-hours", in: 1...9_000)
        let keep = try values.integer(
            "backup-keep-ms", in: 100...(1 << 35), default: hours.converted(from: .hours, to: .milliseconds))
        let interval = try values.integer("backup-base-interval-ms", in: 100...86_400_000)
        // The state has a record of each kept base.
        guard keep / interval <= 10_000 else {
            throw ConfigurationError(
                "backup-base-interval-ms \(interval) would keep more than 10000 bases; raise it, or lower "
                    + "backup-keep-hours")
        }
        keepTime = .milliseconds(keep)
        baseInterval = .milliseconds(interval)
        uploadInterval = .milliseconds(try values.integer("backup-upload-interval-ms", in: 10...3_600_000))
        alarmAge = .milliseconds(try values.integer("backup-alarm-age-ms", in: 100...86_400_000))
    }
}

extension LeaderTaskSettings {
    init(_ values: SettingValues) throws(ConfigurationError) {
        self.init()
        retentionCheckInterval = .milliseconds(try values.integer("retention-check-ms", in: 100...86_400_000))
        offsetRetention = .minutes(try values.integer("offset-retention-minutes", in: 1...52_560_000))
        let range = 1000...Int(Int32.max)
        transactionExpiration = .milliseconds(try values.integer("transactional-id-expiration-ms", in: range))
        producerExpiration = .milliseconds(try values.integer("producer-id-expiration-ms", in: range))
        // Check at least once per expiration period, so that nothing is kept for more than twice that period.
        expirationCheckInterval = min(expirationCheckInterval, transactionExpiration, producerExpiration)
        offsetCheckInterval = min(offsetCheckInterval, offsetRetention)
    }
}
