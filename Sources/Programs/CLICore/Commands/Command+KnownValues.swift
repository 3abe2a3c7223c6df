import HoldfastBytes
import HoldfastClient
import HoldfastReports

extension Command {
    /// Looks up the names that a flag can have, such as those of the topics, with a timeout of one second.
    package static func knownValues(of flag: String, _ cluster: [String]) -> [String] {
        do throws(CommandError) {
            if flag == "context" { return try ContextFile.read().all.map(\.name) }
            let timeout = cluster.contains("--timeout") ? [] : ["--timeout", "1"]
            let arguments = try Arguments(cluster + timeout, for: flag == "vhost" ? vhostList : exchangeList)
            if ["topic", "group", "user"].contains(flag) {
                return try ThreadExecutor.run {
                    let admin = try KafkaCluster(arguments).admin()
                    if flag == "topic" { return try await admin.listTopics().map(\.name) }
                    if flag == "user" { return try await admin.listUsers() }
                    return try await admin.listGroups().map { shown(group: $0.name) }
                }
            }
            func list(_ path: String) throws(CommandError) -> Report<ListFields> {
                var admin = try QueueAdmin(arguments)
                return try admin.get(path)
            }
            let names: [String] =
                switch flag {
                case "queue": try list("/queue/list").queues.map { $0.name }
                case "exchange", "to-exchange": try list("/exchanges").exchanges.map { $0.name }
                case "policy": try list("/policies").policies.map { $0.name }
                case "vhost": try list("/vhosts").vhosts.map { $0.name }
                default: []
                }
            return names.filter { !$0.isEmpty }.map(\.printable)
        } catch {
            // Names are only a help. A message would disturb the user while typing, or hide the command's own error.
            return []
        }
    }

    /// Line that proposes an existing name for one that `reason` reports as missing; empty if none is similar.
    static func suggestion(for reason: String, _ arguments: Arguments) -> String {
        let cluster = Flag.cluster.flatMap { flag in
            arguments.given(flag.name).map { ["--" + flag.name] + (flag.placeholder == nil ? [] : [$0]) } ?? []
        }
        for flag in ["vhost", "topic", "group", "queue", "exchange", "to-exchange", "policy", "name"] {
            guard let name = arguments.given(flag), reason.split(separator: "'").contains(name[...]) else { continue }
            let kind = flag != "name" ? flag : arguments.command.hasPrefix("vhost") ? "vhost" : "user"
            let host = kind == "vhost" ? nil : arguments.given("vhost")
            let known = knownValues(of: kind, cluster + (host.map { ["--vhost", $0] } ?? []))
            if let near = Spelling.nearest(to: name, among: known), near != name { return "\ndid you mean '\(near)'?" }
        }
        return ""
    }
}
