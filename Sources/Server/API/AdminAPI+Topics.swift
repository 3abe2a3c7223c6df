import HoldfastAMQPGateway
import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastKafkaGateway
import HoldfastKafkaWire
import HoldfastNode
import HoldfastQueues

/// Reads of topics and queues.
extension AdminAPI {
    func topics(_ given: inout Parameters, _ answer: @escaping Answer) throws(AdminProblem) {
        let (paging, search) = (try Paging(&given), try NameSearch(&given))
        let order = try given.choice("sort", "name", "records", "bytes")
        try given.finish()
        let numbers = broker.topicCount > broker.queueCount ? broker.topicNumbers : []
        var (records, bytes): (Int64, Int64) = (0, 0)
        list(numbers.count, paging) { [self] position in
            let (broker, number) = (broker, numbers[position])
            guard broker.isQueue(topic: number) == false, search.matches(broker.name(ofTopic: number) ?? "") else {
                return nil
            }
            let size = broker.size(ofTopic: number)
            records += size.records
            bytes += size.bytes
            return order == "name" ? 0 : order == "bytes" ? size.bytes : size.records
        } row: { [self] position in
            broker.topic(number: numbers[position]).map {
                figures(of: $0) + ["internal": server.kafka.isInternal($0), "partitions": $0.partitions.count]
            }
        } then: { [self] total, rows in
            send(["total": total, "records": records, "bytes": bytes, "topics": rows], answer)
        }
    }

    func topic(_ given: inout Parameters, _ answer: @escaping Answer) throws(AdminProblem) {
        let (name, paging) = (try given.required("name"), try Paging(&given))
        try given.finish()
        let topic = try topic(named: name)
        let replicas = Replicas(server.kafka)
        let common: Document = [
            "leader": replicas.leader < 0 ? Int32?.none : replicas.leader, "leaderEpoch": replicas.leaderEpoch,
            "replicas": replicas.all, "inSync": replicas.inSync,
        ]
        let partitions = paging.rows(of: topic.partitions.count).map { number -> Document in
            let state = topic.partitions[number]
            let own: Document = [
                "partition": number, "start": state.logStartOffset, "end": state.endOffset, "bytes": state.byteCount,
            ]
            return own + common
        }
        let all = server.kafka.settings(of: topic).map { definition, value, fallback -> Document in
            ["name": definition.name, "value": value, "default": fallback, "help": definition.documentation]
        }
        let rest: Document = [
            "total": topic.partitions.count, "partitions": partitions,
            "settings": Document(topic.overrides.map { ($0.name, .string($0.value)) }), "allSettings": all,
        ]
        send(figures(of: topic) + rest, answer)
    }

    func topic(named name: String) throws(AdminProblem) -> Topic {
        guard let topic = broker.topic(named: name) else {
            throw AdminProblem(404, "not-found", "there is no topic '\(name)'")
        }
        return topic
    }

    /// The partition `number` of `topic`; all its partitions if `number` is nil.
    func partitions(_ number: Int?, of topic: Topic) throws(AdminProblem) -> Range<Int> {
        guard let number else { return topic.partitions.indices }
        if number < topic.partitions.count { return number..<number + 1 }
        let words = "topic '\(topic.name)' has no partition \(number), only 0 to \(topic.partitions.count - 1)"
        throw AdminProblem(404, "not-found", words)
    }

    private func figures(of topic: Topic) -> Document {
        let size = broker.size(ofTopic: topic.number)
        return [
            "name": topic.name, "id": KafkaUUID(topic.id).description, "records": size.records, "bytes": size.bytes,
            "copies": server.copies(of: topic), "compacted": topic.settings.compacts,
            "retentionMilliseconds": topic.settings.deletesOldRecords ? topic.settings.retentionMilliseconds : -1,
            "traffic": server.kafka.traffic[topic.number],
        ]
    }

    func queues(_ given: inout Parameters, _ answer: @escaping Answer) throws(AdminProblem) {
        let (paging, search) = (try Paging(&given), try NameSearch(&given))
        let isByName = try given.choice("sort", "name", "messages") == "name"
        try given.finish()
        replica.compute({ [all = replica.leader?.queues?.exclusiveDepths ?? []] in all.sorted { $0.id < $1.id } }) {
            [self] in
            listQueues(exclusive: $0, paging, search, isByName: isByName, answer)
        }
    }

    private func listQueues(
        exclusive: [(id: QueueID, name: QueueName, messages: Int64)], _ paging: Paging, _ search: NameSearch,
        isByName: Bool, _ answer: @escaping Answer
    ) {
        let numbers = broker.queueCount > 0 ? broker.topicNumbers : []
        let name = { [self] (position: Int) -> QueueName? in
            guard position < numbers.count else { return exclusive[position - numbers.count].name }
            return broker.queue(ofTopic: numbers[position])?.declaration.name
        }
        var messages: Int64 = 0
        list(numbers.count + exclusive.count, paging) { [self] position in
            let isStored = position < numbers.count
            guard !isStored || broker.isQueue(topic: numbers[position]) == true,
                search.matches(name(position).map { $0.host.escaped + " " + $0.name.escaped } ?? "")
            else { return nil }
            let count = isStored
                ? broker.size(ofTopic: numbers[position]).records : exclusive[position - numbers.count].messages
            messages += count
            return isByName ? 0 : count
        } row: { [self] position in
            name(position).flatMap(replica.report(ofQueue:)).map(\.listing)
        } then: { [self] total, rows in
            let drops = replica.leader?.queues?.drops ?? [:]
            send(["total": total, "messages": messages, "drops": drops.json, "queues": rows], answer)
        }
    }

    func queue(_ given: inout Parameters, _ answer: @escaping Answer) throws(AdminProblem) {
        let name = try given.name()
        try given.finish()
        guard let report = replica.report(ofQueue: name) else { throw .missing("queue", name) }
        let subscribers = server.amqp.subscribers(of: name, limit: 200).map { tag, acknowledges, link -> Document in
            [
                "tag": tag, "client": link.summary.name ?? "", "user": link.client.user, "host": link.client.host,
                "acknowledges": acknowledges,
            ]
        }
        let bytes = broker.topicNumber(named: name.topicName).map { broker.size(ofTopic: $0).bytes }
        let bindings = replica.leader?.queues?.bindings(to: name, rows: 0..<1000) ?? BindingPage()
        let head = source + Document(report.members) + ["bytes": bytes ?? 0, "subscribers": subscribers]
        replica.compute({ (head + bindings.document).response }, answer)
    }
}

extension Traffic: JSONConvertible {
    var jsonValue: JSONValue {
        let counts: Document = [
            "messagesIn": recordsIn, "bytesIn": bytesIn, "messagesOut": recordsOut, "bytesOut": bytesOut,
        ]
        return counts.jsonValue
    }
}
