import HoldfastBytes
import HoldfastReports

/// Formats the open transactions of the admin API.
enum TransactionText {
    static func table(_ transactions: [Report<TransactionFields>], withTopics: Bool) -> String {
        let titles = ["TRANSACTION", "NUMBER", "OWNER", "AGE", "TIMEOUT"] + (withTopics ? ["TOPICS"] : [])
        let rows = transactions.map { open -> [String] in
            let names = open.cells(\.name, \.number, \.owner)
            let times = [open.ageMilliseconds, open.timeoutMilliseconds].map {
                Duration.milliseconds($0).readable
            }
            let topics = open.topics.map(\.printable).joined(separator: ",")
            return names + times + (withTopics ? [topics] : [])
        }
        return TextTable(rows: [titles] + rows).text
    }
}
