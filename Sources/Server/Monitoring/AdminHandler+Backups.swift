import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastNode
import HoldfastSystemIO

/// Reports of the last backup's age.
extension AdminHandler {
    /// Time since the last complete backup began, in seconds; nil if there was none.
    private var backupAge: Int64? {
        guard let last = broker.backups.last, last.cluster == "\(node.identity.cluster)" else { return nil }
        return max(hub.agreedMilliseconds - last.startedAt, 0).converted(from: .milliseconds, to: .seconds)
    }

    private var maximumBackupAge: Int { context.configuration.backupHours.converted(from: .hours, to: .seconds) }

    var backupDocument: Document { ["ageSeconds": backupAge, "maximumAgeSeconds": maximumBackupAge] }

    var backupAlarms: [Document] {
        guard maximumBackupAge > 0, backupAge ?? .max > maximumBackupAge else { return [] }
        let text =
            backupAge == nil
            ? "This cluster has no backup yet."
            : "The last backup is older than \(context.configuration.backupHours) h."
        return [["code": "backup-overdue", "text": text, "advice": "Check the job that runs 'holdfast backup'."]]
    }

    func addBackupMetrics(to page: inout MetricsPage) {
        page.gauge("holdfast_backup_age_seconds", "age of the last complete backup, -1 if none", backupAge ?? -1)
        page.gauge("holdfast_backup_max_age_seconds", "the setting backup-max-age-hours", maximumBackupAge)
    }
}
