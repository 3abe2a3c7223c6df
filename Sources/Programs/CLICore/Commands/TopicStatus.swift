import HoldfastBytes
import HoldfastClient
import HoldfastReports

/// The part of a topic's description that only the admin API has: the group that holds its space, the transactions that
/// block its readers, its size in the bucket, and its shards.
struct TopicStatus {
    /// Size in bytes on each node, and in the bucket; nil without `remote.storage.enable`.
    private var sizes: (local: Int64, remote: Int64)?
    private let isTiered: Bool
    private var hasLocalLimit = true
    private let mayBeSpread: Bool
    /// Numbers of the shards that have the topic; empty if it is in one shard.
    private var shards: [Int64] = []
    private var heldBy: Report<HolderFields>?
    private var transactions: [Report<TransactionFields>] = []
    /// Reason why the admin API has given no answer; nil if it has, or if it was not asked.
    private var problem: String?

    /// Asks the admin API only if Kafka's protocol shows that it may have more. Many users lack that port.
    init(
        ofTopic name: String, _ ranges: [OffsetRange], _ configs: [TopicConfig], _ admin: Admin, _ arguments: Arguments
    ) async throws {
        func isOn(_ setting: String) -> Bool { configs.contains { $0.name == setting && $0.value == "true" } }
        isTiered = isOn("remote.storage.enable")
        mayBeSpread = configs.contains { $0.name == "holdfast.spread" && $0.value != "false" }
        var mayHaveAny = isTiered || mayBeSpread || isOn("holdfast.retention.keep.unread")
        for (number, range) in ranges.enumerated() where !mayHaveAny && range.start < range.end {
            let key = TopicPartition(topic: name, partition: Int32(number))
            mayHaveAny = try await admin.lastStableOffset(of: key) < range.end
        }
        guard mayHaveAny else { return }
        do throws(CommandError) {
            var api = try QueueAdmin(arguments)
            let topic = try api.get("/topic", [("name", name), ("limit", "1")], as: TopicFields.self)
            heldBy = topic.heldBy
            hasLocalLimit = topic.hasLocalLimit
            transactions = topic.transactions
            if topic.shards.count > 1 { shards = topic.shards }
            if let remote = topic.remoteBytes { sizes = (topic.bytes, remote) }
        } catch {
            problem = "\(error)"
        }
    }

    /// Members for `--json`; none if they are unknown.
    var members: [(String, JSONValue)] {
        guard problem == nil else { return [] }
        var members = [("heldBy", heldBy.jsonValue), ("transactions", transactions.jsonValue)]
        if let sizes { members += [("bytes", .integer(sizes.local)), ("remoteBytes", .integer(sizes.remote))] }
        return shards.isEmpty ? members : members + [("shards", shards.jsonValue)]
    }

    var text: String {
        if let problem {
            let size = (mayBeSpread ? "other shards, " : "") + (isTiered ? "sizes, " : "")
            return "\n\(size)open transactions and groups that hold records are unknown: \(problem)\n"
        }
        var text = ""
        if !shards.isEmpty {
            let numbers = shards.map(\.description).joined(separator: ", ")
            text += "\nspread over the shards \(numbers); the figures above are those of one shard\n"
        }
        if let sizes {
            text += "\nsize: \(NumberText.bytes(sizes.local)) on each node, "
            text += "\(NumberText.bytes(sizes.remote)) only in the bucket\n"
            if !hasLocalLimit {
                text += "no records will move to the bucket: set local.retention.ms or local.retention.bytes below the "
                text += "topic's retention\n"
            }
        }
        if let heldBy {
            let group = heldBy.group.map { "group '\($0.printable)'" } ?? "a group"
            text += "\nkept for \(group): \(NumberText.count(heldBy.unread, "unread record")), "
            text += "\(heldBy.beyondRetention.grouped) beyond the retention\n"
        }
        if !transactions.isEmpty {
            text += "\nconsumers of committed records are waiting for these transactions:\n"
            text += TransactionText.table(transactions, withTopics: false)
        }
        return text
    }
}
