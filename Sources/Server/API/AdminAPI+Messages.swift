import HoldfastBroker
import HoldfastBytes
import HoldfastLogStore
import HoldfastNode
import HoldfastRaft
import HoldfastRecords
import HoldfastSystemIO

extension AdminAPI {
    /// Most partitions that one search covers. Each needs at least one read.
    private static let maximumPartitions = 64

    func messages(_ given: inout Parameters, _ answer: @escaping Answer) throws(AdminProblem) {
        let (name, number) = (try given.required("topic"), try given.integer("partition"))
        let (from, before) = (try given.offsets("from"), try given.offsets("before"))
        let query = try MessageQuery(&given)
        try given.finish()
        let topic = try topic(named: name)
        let asked = try partitions(number, of: topic)
        var numbers = Array(asked.prefix(Self.maximumPartitions))
        if let key = query.key, numbers.count < asked.count {
            let usual = Partitioner.partition(forKey: key, count: asked.count)
            if usual >= numbers.count { numbers[numbers.count - 1] = usual }
        }
        guard max(from.count, before.count) <= numbers.count else {
            throw .badRequest("'from' or 'before' has more offsets than the \(numbers.count) partitions")
        }
        var bounds: [Document] = []
        let ranges = numbers.enumerated().map { place, number -> (PartitionKey, Range<Int64>) in
            let (start, end) = (topic.partitions[number].logStartOffset, topic.partitions[number].endOffset)
            bounds.append(["partition": number, "start": start, "end": end])
            let lower = max(from.offset(at: place) ?? 0, start)
            let upper = max(min(before.offset(at: place) ?? end, end), lower)
            return (PartitionKey(topic: topic.number, partition: UInt32(number)), lower..<upper)
        }
        searches.append(MessageSearch(replica, query, ranges) { [self] found in
            send(found + ["partitions": bounds, "partitionsLeftOut": asked.count - bounds.count], answer)
            // The search stays in the list until the next turn, so a search that ends at once is not run inside it.
            server.loop.soon { [self] in
                searches.removeFirst()
                searches.first?.run()
            }
        })
        if searches.count == 1 { searches[0].run() }
    }

    func trace(_ given: inout Parameters, _ answer: @escaping Answer) throws(AdminProblem) {
        let (name, number) = (try given.required("topic"), try given.integer("partition") ?? 0)
        guard let offset = try given.integer("offset").map({ Int64($0) }) else {
            throw .badRequest("'offset' is missing")
        }
        try given.finish()
        let topic = try topic(named: name)
        let partition = topic.partitions[try partitions(number, of: topic).lowerBound]
        let key = PartitionKey(topic: topic.number, partition: UInt32(number))
        let isDeleted = offset < partition.logStartOffset
        let head: Document = [
            "topic": name, "partition": number, "offset": offset,
            "state": isDeleted ? "deleted" : offset < partition.endOffset ? "committed" : "absent",
            "settled": topic.queue.map { isDeleted || $0.settled.contains(offset) },
        ]
        guard !isDeleted, offset < partition.endOffset else {
            return trace(nil, head + ["transaction": String?.none], answer)
        }
        replica.reader.browse(key, offset..<offset + 1, fromEnd: false, count: 1) { [self] found in
            guard let found, let batches = found.split(), let transactions = broker.partition(key)?.transactions else {
                return answer(AdminProblem(503, "refused", "offset \(offset) cannot be read now; ask again").response)
            }
            let batch = batches.first { $0.header.baseOffset <= offset && offset <= $0.header.lastOffset }?.header
            let state = batch.flatMap { $0.isControl ? "marker" : transactions.state(of: offset, in: $0) }
            trace(found.firstIndex, head + ["transaction": state], answer)
        }
    }

    /// Asks all nodes for the log entry at `index`.
    private func trace(_ index: UInt64?, _ head: Document, _ answer: @escaping Answer) {
        let (nodes, term) = (nodes, index.flatMap(replica.log.term(at:)))
        ask(nodes, "/entry", ["index": index ?? 0]) { [self] documents in
            let rows = zip(nodes, documents).map { node, document -> Document in
                let entry = index == nil ? nil : document
                return [
                    "id": node, "voter": isVoter(node),
                    "onDisk": entry.map { term != nil && $0["term"] == term.jsonValue },
                    "applied": entry?["applied"]?.int.map { $0 >= index ?? 0 },
                ]
            }
            let rest: Document = [
                "index": index, "entryTerm": term, "commit": replica.raft.commitIndex,
                "majority": replica.raft.membership.voters.count / 2 + 1, "nodes": rows,
            ]
            answer((source + head + rest).response)
        }
    }

    /// This node's last applied entry, and the term of the entry `index` if it is on the disk and not known as damaged.
    func entry(_ given: inout Parameters) throws(AdminProblem) -> Document {
        let (index, log) = (UInt64(try given.integer("index") ?? 0), replica.log)
        let isOnDisk = index >= log.firstIndex && index <= log.flushedIndex && log.damagedRange(at: index) == nil
        return ["applied": replica.appliedIndex, "term": isOnDisk ? log.term(at: index) : nil]
    }
}

extension Parameters {
    /// Offsets with commas between them; none if the parameter is missing.
    fileprivate mutating func offsets(_ name: String) throws(AdminProblem) -> [Int64] {
        let words = try text(name, most: 2000)?.description.split(separator: ",", omittingEmptySubsequences: false)
        let offsets = (words ?? []).map { Int64($0) ?? -1 }
        if offsets.contains(where: { $0 < 0 }) { throw .badRequest("'\(name)' is not a list of offsets, with commas") }
        return offsets
    }
}

extension [Int64] {
    /// A single offset holds for all partitions.
    fileprivate func offset(at place: Int) -> Int64? { count == 1 ? self[0] : place < count ? self[place] : nil }
}
