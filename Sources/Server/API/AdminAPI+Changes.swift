import HoldfastBroker
import HoldfastBytes
import HoldfastDigests
import HoldfastGatewayCore
import HoldfastKafkaWire
import HoldfastNode
import HoldfastRecords
import HoldfastSystemIO

/// Changes of topics and groups. Each becomes a request to this node's Kafka gateway, so the same rules hold as for
/// Kafka's own tools.
extension AdminAPI {
    private typealias Failure = (code: KafkaErrorCode, message: String?)
    private static let timeoutMilliseconds: Int32 = 10_000

    func carryOutChange(_ path: String, _ given: inout Parameters, _ answer: @escaping Answer) throws(AdminProblem) {
        if path == "/message/send" { return try sendMessage(&given, answer) }
        let name = try given.required("name")
        let timeout = Self.timeoutMilliseconds
        switch path {
        case "/topic/create":
            let count = try given.integer("partitions", in: 1...1_000_000) ?? -1
            let topic = CreateTopicsRequest.Topic(
                name: name, numPartitions: Int32(count), replicationFactor: -1, assignments: [],
                configs: try given.texts("settings").map { .init(name: $0.name, value: $0.value) })
            try begin(path, name, given)
            call(CreateTopicsRequest(topics: [topic], timeoutMs: timeout), answer) { (result: CreateTopicsResponse) in
                result.topics.map { ($0.errorCode, $0.errorMessage) }
            }
        case "/topic/configure":
            let request = IncrementalAlterConfigsRequest(resources: [
                .init(resourceType: 2, resourceName: name, configs: try given.texts("settings").map {
                    .init(name: $0.name, operation: $0.value == nil ? 1 : 0, value: $0.value)
                })
            ])
            try begin(path, name, given)
            call(request, answer) { (result: IncrementalAlterConfigsResponse) in
                result.responses.map { ($0.errorCode, $0.errorMessage) }
            }
        case "/topic/grow":
            guard let count = try given.integer("partitions", in: 1...1_000_000) else {
                throw .badRequest("'partitions' is missing")
            }
            let request = CreatePartitionsRequest(
                topics: [.init(name: name, count: Int32(count), assignments: nil)], timeoutMs: timeout,
                validateOnly: false)
            try begin(path, name, given)
            call(request, answer) { (result: CreatePartitionsResponse) in
                result.results.map { ($0.errorCode, $0.errorMessage) }
            }
        case "/topic/delete":
            if broker.topicNumber(named: name).flatMap(broker.queue(ofTopic:)) != nil {
                throw AdminProblem(409, "conflict", "'\(name)' is a queue; use \(Self.prefix)/queue/delete")
            }
            let request = DeleteTopicsRequest(topics: [.init(name: name)], timeoutMs: timeout)
            try begin(path, name, given)
            call(request, answer) { (result: DeleteTopicsResponse) in
                result.responses.map { ($0.errorCode, $0.errorMessage) }
            }
        case "/group/delete":
            try begin(path, name, given)
            call(DeleteGroupsRequest(groupsNames: [name]), answer) { (result: DeleteGroupsResponse) in
                result.results.map { ($0.errorCode, nil) }
            }
        default: try resetOffsets(of: name, &given, answer)
        }
    }

    /// Checks that all parameters are known and that this node leads, and logs the change.
    private func begin(_ path: String, _ name: String, _ given: Parameters) throws(AdminProblem) {
        try given.finish()
        guard replica.isLeader else { throw .noLeader("\(own)") }
        guard replica.leader != nil else { throw .notReady }
        server.logger.audit("change requested", ["path": Self.prefix + path, "name": name])
    }

    private func sendMessage(_ given: inout Parameters, _ answer: @escaping Answer) throws(AdminProblem) {
        let (name, number) = (try given.required("topic"), try given.integer("partition"))
        let isBase64 = try given.choice("encoding", "utf8", "base64") == "base64"
        let (key, value) = (try given.bytes("key", isBase64: isBase64), try given.bytes("value", isBase64: isBase64))
        let headers = try given.texts("headers").map {
            RecordHeader(name: $0.name, value: $0.value.map { ByteSlice(utf8: $0) })
        }
        try begin("/message/send", name, given)
        let topic = try topic(named: name)
        let chosen = number ?? key.map { Partitioner.partition(forKey: $0, count: topic.partitions.count) }
        let partition = try partitions(chosen, of: topic).lowerBound
        var batch = RecordBatchBuilder()
        batch.append(key: key, value: value, headers: headers, timestamp: server.loop.wallMilliseconds)
        var request = ProduceRequest(acks: -1, timeoutMs: Self.timeoutMilliseconds)
        request.append(
            topic: ByteSlice(utf8: name), partitions: [.init(index: Int32(partition), records: batch.finish())])
        call(request, answer) { (result: ProduceResponse) in
            result.partitions.map { ($0.errorCode, $0.errorMessage) }
        } then: { result in
            let sent: Document = ["topic": name, "partition": partition, "offset": result.partitions[0].baseOffset]
            answer(sent.response)
        }
    }

    private func resetOffsets(
        of group: String, _ given: inout Parameters, _ answer: @escaping Answer
    ) throws(AdminProblem) {
        let (name, number) = (try given.required("topic"), try given.integer("partition"))
        let (target, time, isDryRun) = (given.take("to"), try given.integer("time"), try given.flag("dryRun"))
        guard (target == nil) != (time == nil) else { throw .badRequest("give either 'to' or 'time'") }
        try begin("/group/reset-offsets", group, given)
        let topic = try topic(named: name)
        let numbers = try partitions(number, of: topic)
        var offsets = try numbers.map { number throws(AdminProblem) in
            try Self.offset(target ?? .string("latest"), in: topic.partitions[number], number)
        }
        if isDryRun, broker.group(named: group)?.memberCount ?? 0 > 0 { throw AdminProblem(.nonEmptyGroup, nil) }
        let commit = { [self] in
            let rows = zip(numbers, offsets).map { ["topic": name, "partition": $0, "nextOffset": $1] as Document }
            let response = (["offsets": rows] as Document).response
            if isDryRun { return answer(response) }
            let topic = OffsetCommitRequest.Topic(name: name, partitions: zip(numbers, offsets).map {
                .init(partitionIndex: Int32($0), committedOffset: $1)
            })
            call(OffsetCommitRequest(groupId: group, topics: [topic]), answer) { (result: OffsetCommitResponse) in
                result.topics.flatMap { $0.partitions }.map { ($0.errorCode, nil) }
            } then: { _ in
                answer(response)
            }
        }
        guard let time else { return commit() }
        let request = ListOffsetsRequest(replicaId: -1, topics: [
            .init(name: name, partitions: numbers.map { .init(partitionIndex: Int32($0), timestamp: Int64(time)) })
        ])
        call(request, answer) { (result: ListOffsetsResponse) in
            result.topics[0].partitions.map { ($0.errorCode, nil) }
        } then: { result in
            offsets = zip(result.topics[0].partitions, offsets).map { $0.offset < 0 ? $1 : $0.offset }
            commit()
        }
    }

    private static func offset(
        _ target: JSONValue, in state: PartitionState, _ number: Int
    ) throws(AdminProblem) -> Int64 {
        let (start, end) = (state.logStartOffset, state.endOffset)
        if target.text == "earliest" { return start }
        if target.text == "latest" { return end }
        guard let offset = target.int else { throw .badRequest("'to' is neither earliest, latest nor an offset") }
        if (start...end).contains(offset) { return offset }
        throw .badRequest("partition \(number) has offsets \(start) to \(end), not \(offset)")
    }

    /// Carries out a Kafka request, and answers with the first error that `failures` finds in the response. If there is
    /// none, `then` answers; without it, the answer is an empty object.
    private func call<Request: KafkaRequestBody, Response: KafkaResponseBody>(
        _ request: Request, _ answer: @escaping Answer, failures: @escaping (Response) -> [Failure],
        then done: ((Response) -> Void)? = nil
    ) {
        var writer = ByteWriter()
        let version = request.newestVersion
        request.encodeFrame(into: &writer, version: version, correlationId: 0)
        // Frames begin with their length, which sessions and decoders do not expect.
        server.gateways.answerAdmin(writer.finish().dropFirst(4), by: server.kafka) { reply in
            do {
                let response = try Response.decode(frame: reply.dropFirst(min(reply.count, 4)), version: version).body
                if let failure = failures(response).first(where: { $0.code.isError }) {
                    return answer(AdminProblem(failure.code, failure.message).response)
                }
                done?(response) ?? answer(Document([]).response)
            } catch {
                answer(AdminProblem(503, "refused", "the node cannot take the request now: \(error)").response)
            }
        }
    }
}

extension Parameters {
    /// Nil if the parameter is missing or null.
    fileprivate mutating func bytes(_ name: String, isBase64: Bool) throws(AdminProblem) -> ByteSlice? {
        guard let value = take(name), value != .null else { return nil }
        guard let text = value.text, let bytes = isBase64 ? Base64.decode(text) : ByteSlice(utf8: text) else {
            throw .badRequest("'\(name)' is not \(isBase64 ? "Base64" : "a text")")
        }
        return bytes
    }
}

extension AdminProblem {
    fileprivate init(_ code: KafkaErrorCode, _ message: String?) {
        switch code {
        case .unknownTopicOrPartition: self.init(404, "not-found", "there is no such topic")
        case .groupIdNotFound: self.init(404, "not-found", "there is no such group")
        case .topicAlreadyExists: self.init(409, "conflict", message ?? code.name)
        // The coordinator refuses commits with `unknownMemberId` if the group has members.
        case .nonEmptyGroup, .unknownMemberId: self.init(409, "conflict", "the group has members; stop them first")
        case .kafkaStorageError, .notEnoughReplicas: self.init(503, "refused", message ?? code.name)
        case _ where code.isRetriable:
            self.init(503, "outcome-unknown", message ?? "\(code.name): the change may still take effect")
        default: self.init(400, "bad-request", message ?? code.name)
        }
    }
}
