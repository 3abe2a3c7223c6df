import HoldfastBytes
import HoldfastBlockingClient

extension Command {
    /// Looks up names of topics, groups, queues, exchanges or contexts for completion, with a timeout of one second.
    package static func knownValues(of flag: String, _ cluster: [String]) -> [String] {
        do throws(CommandError) {
            if flag == "context" { return try ContextFile.read().all.map(\.name) }
            if ["queue", "exchange", "to-exchange"].contains(flag) {
                var admin = try QueueAdmin(try Arguments(cluster + ["--timeout", "1"], for: exchangeList))
                let found = flag == "queue" ? try admin.get("/queue/list")["queues"]?.elements : try admin.exchanges()
                return (found ?? []).filter { $0["name"] != .string("") }.map { QueueText.cell($0["name"]) }
            }
            guard flag == "topic" || flag == "group" else { return [] }
            let command = Command("", "", flags: Flag.kafkaCluster) { _ throws(CommandError) in 0 }
            let admin = try KafkaCluster(try Arguments(cluster + ["--timeout", "1"], for: command)).admin()
            return try withProgress { () throws(HoldfastError) in
                if flag == "topic" { return try admin.listTopics().map(\.name) }
                return try admin.listGroups().map { shown(group: $0.name) }
            }
        } catch {
            // Offer nothing: a message would disturb the user while typing.
            return []
        }
    }
}
