import HoldfastAccess
import HoldfastAdminCore
import HoldfastBroker
import HoldfastBytes
import HoldfastConfiguration
import HoldfastDefinitions
import HoldfastDigests
import HoldfastGatewayCore
import HoldfastLogStore
import HoldfastMonitoring
import HoldfastNode
import HoldfastOperations
import HoldfastRaft
import HoldfastRecords
import HoldfastReports
import HoldfastSystemIO

/// Requests that search, trace and produce single messages.
package final class MessageResource: AdminHandler {

    package let context: AdminContext
    /// Queue of searches. Only the first search runs; the others wait.
    private var searches: [MessageSearch<MessageQuery>] = []

    init(_ context: AdminContext) { self.context = context }

    var pendingSearches: Int { searches.count }

    func produce(_ parameters: inout Parameters, _ respond: @escaping Responder) throws(AdminError) {
        let name = try parameters.required("topic")
        let number = try parameters.integer("partition")
        let isBase64 = try parameters.choice("encoding", "utf8", "base64") == "base64"
        let key = try parameters.bytes("key", isBase64: isBase64)
        let value = try parameters.bytes("value", isBase64: isBase64)
        let headers = try parameters.stringMap("headers").map {
            RecordHeader(name: $0.name, value: $0.value.map { ByteSlice($0) })
        }
        try beginChange(parameters)
        if let error = missingDefinitions { throw error }
        let topic = try topic(named: name)
        let chosen = number ?? key.map { Partitioner.partition(forKey: $0, count: topic.partitions.count) }
        let partition = try partitions(chosen, of: topic).lowerBound
        var batch = RecordBatchBuilder()
        batch.append(key: key, value: value, headers: headers, timestamp: hub.agreedMilliseconds)
        let target = PartitionKey(topic: topic.number, partition: UInt32(partition))
        let bytes = batch.finish()
        try requireRateQuota(.producerByteRate, of: parameters.caller.owner)
        let grant = try parameters.caller.grant(.write, on: topic, in: hub)
        hub.partitions.append(bytes, to: target, with: grant, level: .quorum) { [context] result in
            switch result {
            case .success(let records):
                context.apiTraffic[target.topic, default: Traffic()].recordsIn += 1
                context.apiTraffic[target.topic, default: Traffic()].bytesIn += UInt64(bytes.count)
                respond((["topic": name, "partition": partition, "offset": records.baseOffset] as Document).response)
            case .failure(let error): respond(AdminError(error).response)
            }
        }
    }

    package func search(_ parameters: inout Parameters, _ respond: @escaping Responder) throws(AdminError) {
        var name = try parameters.text("topic", maximumBytes: NameKind.resource.maximumBytes) ?? ""
        var number = try parameters.integer("partition")
        var from = try parameters.offsets("from")
        var before = try parameters.offsets("before")
        var query = try MessageQuery(&parameters)
        try parameters.finish()
        try requireRateQuota(.consumerByteRate, of: parameters.caller.owner)
        // An id that encodes a place in the requested range needs no search.
        if let id = query.id, let (key, offset) = place(ofMessageID: id), let own = broker.name(ofTopic: key.topic),
            name.isEmpty || name == own, number == nil || number == Int(key.partition)
        {
            name = own
            number = Int(key.partition)
            query.id = nil
            from = [max(from.offset(at: Int(key.partition)) ?? 0, offset)]
            before = [min(before.offset(at: Int(key.partition)) ?? .max, offset + 1)]
        }
        if name.isEmpty {
            throw query.id == nil
                ? .badRequest("'topic' is missing")
                : AdminError(
                    404, "not-found", "specify the topic: the id is not the offset message id of a stored message")
        }
        let topic = try topic(named: name)
        let grant = try parameters.caller.grant(.read, on: topic, in: hub)
        query.topic = name
        let requested = try partitions(number, of: topic)
        var numbers = Array(requested.prefix(SearchScope.maximumPartitions))
        if let key = query.key, numbers.count < requested.count {
            let usual = Partitioner.partition(forKey: key, count: requested.count)
            if usual >= numbers.count { numbers[numbers.count - 1] = usual }
        }
        guard max(from.count, before.count) <= numbers.count else {
            throw .badRequest("'from' or 'before' has more offsets than the \(numbers.count) partitions")
        }
        var bounds: [Document] = []
        let ranges = numbers.enumerated().map { index, number -> SearchRange in
            let start = topic.partitions[number].logStartOffset
            let end = topic.partitions[number].endOffset
            bounds.append(["partition": number, "start": start, "end": end])
            let lower = max(from.offset(at: index) ?? 0, start)
            let upper = max(min(before.offset(at: index) ?? end, end), lower)
            return (PartitionKey(topic: topic.number, partition: UInt32(number)), lower..<upper)
        }
        searches.append(
            MessageSearch(replica, query, ranges, with: grant) { [self, isUser = parameters.caller.isUser] result in
                switch result {
                case .success(let found):
                    let leftOut = requested.count - bounds.count
                    let page = query.page(of: found, in: ranges)
                    let scope: Report<MessagePageFields> = [
                        \.topic: name, \.partitions: bounds, \.partitionsLeftOut: leftOut,
                    ]
                    send((page + scope).document) { response in
                        if isUser { grant.charge(bytes: response.body.count) }
                        respond(response)
                    }
                case .failure(let error): respond(AdminError(.refused(error)).response)
                }
                // Start the next search in a later event loop turn. Searches that finish at once would recurse.
                context.loop.soon { [self] in
                    searches.removeFirst()
                    searches.first?.run()
                }
            })
        if searches.count == 1 { searches[0].run() }
    }

    private func place(ofMessageID id: ByteString) -> (key: PartitionKey, offset: Int64)? {
        Protocols.all.compactMap { $0.place(ofMessageID: id, in: broker) }.first
    }

    func trace(_ parameters: inout Parameters, _ respond: @escaping Responder) throws(AdminError) {
        let name = try parameters.required("topic")
        let number = try parameters.integer("partition") ?? 0
        guard let offset = try parameters.integer("offset").map({ Int64($0) }) else {
            throw .badRequest("'offset' is missing")
        }
        try parameters.finish()
        let topic = try topic(named: name)
        let partition = topic.partitions[try partitions(number, of: topic).lowerBound]
        let key = PartitionKey(topic: topic.number, partition: UInt32(number))
        let isDeleted = offset < partition.logStartOffset
        let head: Report<TraceFields> = [
            \.topic: name, \.partition: number, \.offset: offset,
            \.state: isDeleted ? "deleted" : offset < partition.endOffset ? "committed" : "absent",
            \.settled: topic.queue.map { isDeleted || $0.settled.contains(offset) },
        ]
        guard !isDeleted, offset < partition.endOffset else {
            return traceEntry(nil, head + [\.transaction: ByteString?.none], respond)
        }
        replica.reader.browse(key, offset..<offset + 1, fromEnd: false, count: 1) { [self] found in
            guard let found, let batches = found.split()?.all, let transactions = broker.partition(key)?.transactions
            else {
                return respond(AdminError(503, "refused", "offset \(offset) cannot be read now; try again").response)
            }
            let batch = batches.first { $0.header.baseOffset <= offset && offset <= $0.header.lastOffset }?.header
            let state = batch.flatMap { $0.isControl ? "marker" : transactions.state(of: offset, in: $0) }
            traceEntry(found.firstIndex, head + [\.transaction: state], respond)
        }
    }

    /// Queries all nodes for the log entry at `index`, and responds with which nodes have stored and applied it.
    private func traceEntry(_ index: UInt64?, _ head: Report<TraceFields>, _ respond: @escaping Responder) {
        let nodes = nodes
        let term = index.flatMap(replica.log.term(at:))
        context.forwarder.gather("/entry", ["index": index ?? 0], from: nodes, as: PeerFields.self) {
            [self] documents in
            let rows = zip(nodes, documents).map { node, document -> Report<TracedNodeFields> in
                let entry = index == nil ? nil : document
                let isOnDisk = entry.map { term != nil && $0.term.jsonValue == term.jsonValue }
                let isApplied = entry.map { UInt64(clamping: $0.applied) >= index ?? 0 }
                return [\.id: node, \.voter: isVoter(node), \.onDisk: isOnDisk, \.applied: isApplied]
            }
            let rest: Report<TraceFields> = [
                \.index: index, \.entryTerm: term, \.commit: replica.raft.commitIndex,
                \.majority: replica.raft.membership.voters.count / 2 + 1, \.nodes: rows,
            ]
            respond((source.document + (head + rest).document).response)
        }
    }

    /// Responds with this node's applied index. Adds the term of the entry `index` if that entry is intact on disk.
    func describeEntry(_ parameters: inout Parameters, _ respond: @escaping Responder) throws(AdminError) {
        let index = UInt64(try parameters.integer("index") ?? 0)
        let log = replica.log
        let isOnDisk = index >= log.firstIndex && index <= log.flushedIndex && log.damagedRange(at: index) == nil
        respond(
            ([\.applied: replica.appliedIndex, \.term: isOnDisk ? log.term(at: index) : nil] as Report<PeerFields>)
                .response)
    }
}

extension Parameters {
    /// Decodes a key or a value; nil if the parameter is missing or null.
    fileprivate mutating func bytes(_ name: ByteString, isBase64: Bool) throws(AdminError) -> ByteSlice? {
        guard let value = take(name), value != .null else { return nil }
        guard let text = value.text, let bytes = isBase64 ? Base64.decode(text) : ByteSlice(utf8: text) else {
            throw .badRequest("'\(name)' is not \(isBase64 ? "Base64" : "a text")")
        }
        return bytes
    }

    /// Reads a comma-separated list of offsets; empty if the parameter is missing.
    fileprivate mutating func offsets(_ name: ByteString) throws(AdminError) -> [Int64] {
        let parts = try text(name, maximumBytes: 2000)?.split(
            separator: ",", omittingEmptySubsequences: false)
        let offsets = (parts ?? []).map { Int64($0) ?? -1 }
        if offsets.contains(where: { $0 < 0 }) {
            throw .badRequest("'\(name)' is not a comma-separated list of offsets")
        }
        return offsets
    }
}

extension [Int64] {
    /// Offset for the partition at `index`. A single offset applies to all partitions.
    fileprivate func offset(at index: Int) -> Int64? { count == 1 ? self[0] : index < count ? self[index] : nil }
}
