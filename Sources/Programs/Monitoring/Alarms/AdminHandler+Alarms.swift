import HoldfastBytes
import HoldfastNode

/// The sources of alarms.
extension AdminHandler {
    /// Alarms about this node, which only the node itself can raise.
    package var nodeAlarms: [Alarm] {
        let sources: [[Alarm]] = [
            context.credentials?.alarms ?? [],
            spoolAlarms,
            limitAlarms,
            diskAlarms,
            bucketAlarms,
            packReadAlarms,
            shardAlarms,
            context.alarms.volatileDataAlarms,
            discardAlarms,
            readinessAlarms,
            duplicateAlarms,
            context.alarms.loopLoad.alarms(of: localID),
            Alarm.ofClock(of: localID, error: .milliseconds(replica.clusterClock.ownErrorMilliseconds)),
        ]
        return sources.flatMap { $0 }
    }

    /// Alarms about the cluster. Those of the leader count.
    var clusterAlarms: [Alarm] {
        let sources: [[Alarm]] = [
            stateAlarms,
            intakeAlarms,
            Alarm.ofCommits(wait: replica.commitWait),
            copyAlarms,
            followerAlarms,
            Alarm.ofClocks(uncertainty: .milliseconds(replica.clusterClock.uncertaintyMilliseconds)),
            waitingAlarms,
            dedupAlarms,
            subscriptionAlarms,
            queueAlarms,
            lossAlarms,
            retentionAlarms,
            transactionAlarms,
            backupAlarms,
            continuousBackupAlarms,
            packAlarms,
            spreadTopicAlarms,
            restoreAlarms,
            queueIncidents,
            context.alarms.groupIncidents,
            context.alarms.retryWatch?.incidents ?? [],
        ]
        return sources.flatMap { $0 }
    }
}
