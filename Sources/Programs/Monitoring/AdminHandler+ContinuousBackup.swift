import HoldfastAdminCore
import HoldfastBackup
import HoldfastBroker
import HoldfastBytes
import HoldfastConfiguration
import HoldfastGatewayCore
import HoldfastNode
import HoldfastPorts
import HoldfastReports

/// Reports of the continuous backup.
extension AdminHandler {
    /// `ContinuousBackup.age` in whole seconds.
    var continuousBackupAge: Int64? { replica.continuousBackup?.age?.wholeSeconds }

    /// Nil on a node without a bucket.
    var continuousBackupDocument: Report<ContinuousBackupFields>? {
        guard let backup = replica.continuousBackup else { return nil }
        let timeline = broker.backups.timeline
        let error = backup.failure ?? backup.sweepFailure
        return [
            \.bucket: context.configuration.bucket.map { "\($0)" }, \.timeline: timeline?.id.text,
            \.mark: timeline?.mark,
            \.ageSeconds: continuousBackupAge, \.baseBackups: timeline?.baseBackups.count ?? 0,
            \.restorableFromMs: timeline?.baseBackups.first?.base.timeMs, \.error: error?.description,
            \.verifiedSecondsAgo: backup.verificationAge?.wholeSeconds,
        ]
    }

    /// Whether the cluster has a continuous backup that this node would stop as the leader. With tiered topics,
    /// `remoteReadAlarms` reports that.
    private var lacksBucket: Bool {
        guard replica.continuousBackup == nil, broker.remoteUsage.topics == 0 else { return false }
        return replica.membership.hasPeerWithBucket
            || broker.backups.timeline != nil && !context.configuration.isBucketOff
    }

    var bucketAlarms: [Alarm] {
        if lacksBucket {
            let text = "Node \(localID) has no bucket, so the cluster's backup stops while it is the leader."
            let advice = "Set its object-store. To end the backup, and risk losing data, set it to off on all nodes."
            return [Alarm(code: .bucketFails, node: localID, text: text, advice: advice)]
        }
        guard let error = replica.continuousBackup?.lastingFailure else { return [] }
        return [
            Alarm(
                code: .bucketFails, node: localID, text: "Node \(localID) cannot use the bucket: \(error).",
                advice: "Check the bucket, and this node's settings for it. The node retries automatically.")
        ]
    }

    var continuousBackupAlarms: [Alarm] {
        guard let backup = replica.continuousBackup, let timeline = broker.backups.timeline else { return [] }
        let settings = replica.settings.backup
        var alarms: [Alarm] = []
        if let age = backup.age, age >= settings.alarmAge {
            let behind = Duration.seconds(continuousBackupAge ?? 0)
            let cause =
                backup.failure.map { "The last error was: \($0)." }
                ?? (timeline.exposedSinceMs == nil
                    ? "The upload is slow or stalled." : "A full copy is still being uploaded.")
            alarms.append(
                Alarm(
                    code: .backupBehind,
                    text: "The changes of the last \(behind.readable) cannot be restored from the bucket.",
                    advice: cause + " Check the bucket, and the network to it."))
        }
        let advice = "'holdfast backup list' shows what can be restored."
        if let reason = timeline.lastBreak,
            timeline.lastBreakMs > hub.agreedMilliseconds - settings.baseBackupInterval.wholeMilliseconds
        {
            let text = "The continuous backup started over because \(reason.text)."
            alarms.append(Alarm(code: .backupBroken, text: text, advice: advice))
        } else if let object = backup.missing {
            let rules = "Remove the lifecycle rules that delete current objects. "
            alarms.append(Alarm(code: .backupBroken, text: "The bucket is missing \(object).", advice: rules + advice))
        }
        if backup.keepsDeletedObjects {
            alarms.append(
                Alarm(
                    code: .bucketKeepsVersions,
                    text: "The bucket is versioned and keeps all deleted objects, so it grows without limit.",
                    advice: "Add a lifecycle rule that expires noncurrent versions."))
        }
        return alarms
    }
}
