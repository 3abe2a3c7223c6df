import HoldfastAdminCore
import HoldfastBackup
import HoldfastBroker
import HoldfastBytes
import HoldfastConfiguration
import HoldfastGatewayCore
import HoldfastNode

/// Reports of the last backup's age.
extension AdminHandler {
    /// Time since the last complete backup began, in seconds; nil if there was none.
    var backupAge: Int64? {
        guard let last = broker.backups.last, last.cluster == "\(node.identity.cluster)" else { return nil }
        return max(hub.agreedMilliseconds - last.startedAt, 0).converted(from: .milliseconds, to: .seconds)
    }

    private var maximumBackupAge: Int { context.configuration.backupHours.converted(from: .hours, to: .seconds) }

    package var backupDocument: Document {
        ["ageSeconds": backupAge, "maximumAgeSeconds": maximumBackupAge, "continuous": continuousBackupDocument]
    }

    var backupAlarms: [Alarm] {
        guard maximumBackupAge > 0, backupAge ?? .max > maximumBackupAge else { return [] }
        let text =
            backupAge == nil
            ? "This cluster has no backup yet."
            : "The last backup is older than \(Duration.hours(context.configuration.backupHours).readable)."
        return [Alarm(code: .backupOverdue, text: text, advice: "Check the job that runs 'holdfast backup'.")]
    }

    /// Alarms about the steps that remain after a restore.
    var restoreAlarms: [Alarm] {
        let unfinished = broker.backups.restores.compactMap { broker.name(ofTopic: $0.topic) }.prefix(5).map {
            Alarm(
                code: .restoreUnfinished, subject: .init(kind: .topic, name: $0),
                text: "The restore of '\($0)' has not finished.",
                advice: "If 'holdfast restore-topic' has exited, run it again. "
                    + "To abandon the restore and keep a partial copy, post the name to /api/v1/restore/end.")
        }
        guard broker.backups.expiryHold != nil else { return unfinished }
        let held = Alarm(
            code: .expiryHeld, text: "The queues and messages of the restored backup are not expiring.",
            advice:
                "When the consumers have caught up, run 'holdfast queue resume-expiry', which drops what is overdue.")
        return [held] + unfinished
    }

    var importNotices: [Alarm] {
        guard case (let count, let failed) = broker.importingTopicCount, count > 0 else { return [] }
        let differing = failed == 0 ? "" : " The verification has failed for \(failed); see holdfast.import.failure."
        let topics = count == 1 ? "1 topic is" : "\(count) topics are"
        return [
            Alarm(
                code: .importUnfinished, text: "\(topics) being imported, and read-only until the cutover." + differing,
                advice: "Keep 'holdfast import kafka' running, and then run it with --finish or --abandon.")
        ]
    }

    func addBackupMetrics(to page: inout MetricsPage) {
        let imports = broker.importingTopicCount
        page.gauge("holdfast_topics_importing", "topics that are being imported", imports.all)
        page.gauge(
            "holdfast_topics_import_failed", "topics being imported that differ from their source", imports.failed)
        let isContinuous = replica.continuousBackup != nil
        page.gauge(
            "holdfast_backup_age_seconds",
            "continuous backup lag, or age of the last backup if there is no bucket; -1 if none",
            (isContinuous ? continuousBackupAge : backupAge) ?? -1)
        page.gauge(
            "holdfast_backup_verified_age_seconds",
            "time since this node, as leader, last listed and spot-checked the backup; -1 if never",
            replica.continuousBackup?.verificationAge?.wholeSeconds ?? -1)
        let alarmAge = Int(replica.settings.backup.alarmAge.wholeSeconds)
        page.gauge(
            "holdfast_backup_max_age_seconds", "backup age that raises an alarm; 0 if disabled",
            isContinuous ? alarmAge : maximumBackupAge)
    }
}
