import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastNode
import HoldfastSystemIO

/// Reports of the last backup's age.
extension AdminHandler {
    /// Name of the hidden broker setting that has the start time of the last backup, in milliseconds since 1970. It
    /// includes the cluster id, because a restored cluster has had no backup yet.
    var backupSetting: String { "holdfast.backup.\(node.identity.cluster)" }

    /// Time since the last complete backup began, in seconds; nil if there was none.
    private var backupAge: Int64? {
        let name = backupSetting
        return broker.configs.brokers.first { $0.name == name }.flatMap { Int64($0.value) }.map {
            max(context.loop.wallMilliseconds - $0, 0).converted(from: .milliseconds, to: .seconds)
        }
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
