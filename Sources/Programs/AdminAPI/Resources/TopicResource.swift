import HoldfastAccess
import HoldfastAdminCore
import HoldfastBroker
import HoldfastBytes
import HoldfastConfiguration
import HoldfastGatewayCore
import HoldfastMonitoring
import HoldfastOperations
import HoldfastReports

/// Requests about topics.
package final class TopicResource: AdminHandler {
    private static let partitionCounts = 1...1_000_000
    /// Maximum time to wait for the counters of another node. A stalled node must not hold up the list of topics.
    private static let trafficTimeout = Duration.milliseconds(250)

    package let context: AdminContext

    init(_ context: AdminContext) { self.context = context }

    // MARK: Reads

    package func list(_ parameters: inout Parameters, _ respond: @escaping Responder) throws(AdminError) {
        let paging = try Paging(&parameters)
        let search = try NameSearch(&parameters)
        let order = try parameters.choice("sort", "name", "records", "bytes")
        try parameters.finish()
        let numbers = broker.topicCount > broker.queueCount ? broker.topicNumbers : []
        var records: Int64 = 0
        var bytes: Int64 = 0
        var listed: [UInt32] = []
        makePage(numbers.count, paging) { [self, caller = parameters.caller] position in
            let broker = broker
            let number = numbers[position]
            guard broker.isQueue(topic: number) == false, search.matches(broker.name(ofTopic: number) ?? "") else {
                return nil
            }
            guard caller.sees(.topic, broker.name(ofTopic: number) ?? "") else { return nil }
            let size = broker.size(ofTopic: number)
            records += size.records
            bytes += size.bytes
            return order == "name" ? 0 : order == "bytes" ? size.bytes : size.records
        } row: { [self] position -> Report<TopicFields>? in
            guard let topic = broker.topic(number: numbers[position]) else { return nil }
            listed.append(topic.number)
            let isInternal = firstReport { $0.details(of: topic) }?.isInternal ?? false
            return summary(of: topic) + [\.internal: isInternal, \.partitions: topic.partitions.count]
        } then: { [self] total, rows in
            addTraffic(of: listed, to: rows) { [self] in
                send(["total": total, "records": records, "bytes": bytes, "topics": $0], respond)
            }
        }
    }

    func describe(_ parameters: inout Parameters, _ respond: @escaping Responder) throws(AdminError) {
        let name = try parameters.required("name")
        let paging = try Paging(&parameters)
        try parameters.finish()
        let topic = try topic(named: name)
        let replicas = firstReport { $0.replicaPlacement }
        let common: Document = [
            "leader": replicas?.leader, "leaderEpoch": replicas?.leaderEpoch, "replicas": replicas?.all,
            "inSync": replicas?.inSync,
        ]
        let partitions = paging.rows(of: topic.partitions.count).map { number -> Document in
            let state = topic.partitions[number]
            let own: Document = [
                "partition": number, "start": state.logStartOffset, "end": state.endOffset, "bytes": state.byteCount,
            ]
            let remote: Document = ["localStart": state.localStartOffset, "remoteBytes": state.remoteByteCount]
            return topic.settings.storesRemotely ? own + remote + common : own + common
        }
        let hidesSettings = !parameters.caller.may { $0.allow(.describeConfigs, .topic, name) }
        let overrides = hidesSettings ? [] : topic.overrides
        let all = hub.gateways.flatMap { hidesSettings ? [] : $0.settings(of: topic) }.map {
            setting -> Report<SettingFields> in
            [\.name: setting.name, \.value: setting.value, \.default: setting.fallback, \.help: setting.help]
        }
        let rest: Report<TopicFields> = [
            \.total: topic.partitions.count, \.partitions: partitions, \.dedup: dedupDocument(ofTopic: topic.number),
            \.settings: Document(overrides.map { ($0.name, .name($0.value)) }), \.allSettings: all,
            \.transactions: openTransactions(in: topic, for: parameters.caller),
            \.hasLocalLimit: topic.settings.hasLocalLimit,
        ]
        addHolder(ofTopic: topic.number, to: summary(of: topic) + rest, for: parameters.caller) {
            [self, number = topic.number] in
            addTraffic(of: [number], to: [$0]) { [self] in send($0[0].document, respond) }
        }
    }

    /// Adds the group for which the topic keeps the most records. Its name is null if the caller may not describe it.
    private func addHolder(
        ofTopic number: UInt32, to row: Report<TopicFields>, for caller: AdminCaller,
        _ completion: @escaping (Report<TopicFields>) -> Void
    ) {
        guard let watch = context.retentionWatch else { return completion(row) }
        watch.findHolder(ofTopic: number) { holder in
            let held = holder.map { holder -> Report<HolderFields> in
                let name = caller.sees(.group, holder.group) ? holder.group : nil
                return [\.group: name, \.unread: holder.unread, \.beyondRetention: holder.overdue]
            }
            completion(row + [\.heldBy: held])
        }
    }

    /// Responds to another node with this node's traffic of some topics. `topics` has their numbers, with commas.
    func reportTraffic(_ parameters: inout Parameters, _ respond: @escaping Responder) throws(AdminError) {
        let numbers = try parameters.required("topics").split(separator: ",").compactMap { UInt32($0) }
        let report: Report<PeerFields> = [\.topics: numbers.map(traffic(ofTopic:))]
        send(report.document, respond)
    }

    /// Adds the traffic at all nodes to the row of each topic. Some protocols count at the client's node.
    private func addTraffic(
        of numbers: [UInt32], to rows: [Report<TopicFields>], _ completion: @escaping ([Report<TopicFields>]) -> Void
    ) {
        if rows.isEmpty { return completion([]) }
        let nodes = nodes
        let list = numbers.map(String.init).joined(separator: ",")
        context.forwarder.gather(
            "/traffic", ["topics": list], from: nodes, timeout: Self.trafficTimeout, as: PeerFields.self
        ) { documents in
            let reports = documents.map { $0?.topics ?? [] }
            completion(
                rows.enumerated().map { index, row in
                    row + [\.traffic: Traffic.sum(reports.map { $0.dropFirst(index).first }, of: nodes)]
                })
        }
    }

    private func summary(of topic: Topic) -> Report<TopicFields> {
        let size = broker.size(ofTopic: topic.number)
        let id = firstReport { $0.details(of: topic) }?.id
        return [
            \.name: topic.name, \.id: id, \.records: size.records, \.bytes: size.bytes,
            \.remoteBytes: remoteBytes(ofTopic: topic.number), \.copies: requiredCopies(of: topic),
            \.compacted: topic.settings.compacts, \.shards: shards(with: topic),
            \.retentionMilliseconds: topic.settings.deletesOldRecords ? topic.settings.retentionMilliseconds : -1,
        ]
    }

    // MARK: Changes

    func create(_ parameters: inout Parameters, _ respond: @escaping Responder) throws(AdminError) {
        let name = try parameters.required("name")
        let count = try parameters.integer("partitions", in: Self.partitionCounts)
        let settings = try parameters.settings()
        try beginChange(parameters)
        hub.topics.create(
            name, partitions: count ?? context.configuration.defaultPartitions, configs: settings,
            for: try parameters.caller.permissions(in: hub), by: parameters.caller.principal,
            completion: acknowledge(respond))
    }

    func configure(_ parameters: inout Parameters, _ respond: @escaping Responder) throws(AdminError) {
        let name = try parameters.required("name")
        let settings = try parameters.settings()
        try beginChange(parameters)
        hub.topics.configure(
            name, settings, for: try parameters.caller.permissions(in: hub), completion: acknowledge(respond))
    }

    func grow(_ parameters: inout Parameters, _ respond: @escaping Responder) throws(AdminError) {
        let name = try parameters.required("name")
        guard let count = try parameters.integer("partitions", in: Self.partitionCounts) else {
            throw .badRequest("'partitions' is missing")
        }
        try beginChange(parameters)
        hub.topics.addPartitions(
            to: name, total: count, for: try parameters.caller.permissions(in: hub), completion: acknowledge(respond))
    }

    package func delete(_ parameters: inout Parameters, _ respond: @escaping Responder) throws(AdminError) {
        let name = try parameters.required("name")
        if broker.topicNumber(named: name).flatMap(broker.queue(ofTopic:)) != nil {
            throw AdminError(409, "conflict", "'\(name)' is a queue; use \(AdminAPI.prefix)/queue/delete")
        }
        try beginChange(parameters)
        hub.topics.delete(name, for: try parameters.caller.permissions(in: hub), completion: acknowledge(respond))
    }
}

extension Parameters {
    fileprivate mutating func settings() throws(AdminError) -> [ConfigChange] {
        try stringMap("settings").map { ConfigChange(name: $0.name, value: $0.value) }
    }
}
