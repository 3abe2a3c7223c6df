import HoldfastBytes
import HoldfastClient
import HoldfastKafkaWire

extension KafkaClient {
    /// Sends a request once. `broker` is -1 if no leader is known. `done` never runs before this call returns.
    func attempt<Response: KafkaResponseBody>(
        _ request: some KafkaRequestBody, at broker: Int32, wait: Duration = .zero, size: Int = 0,
        _ done: @escaping Completion<Response>
    ) {
        let fail: Completion<Response> = { [engine] result in engine.after(.zero) { done(result) } }
        guard broker >= 0 else { return fail(.failure(.noLeader)) }
        connect(to: .broker(broker)) { result in
            result.then(fail) { $0.send(request, Response.self, extraWait: wait, size: size, done) }
        }
    }

    /// Asks a random broker for the leaders of the partitions.
    func refreshLeaders(of keys: [TopicPartition], _ done: @escaping Completion<Void>) {
        refresh(topics: Set(keys.map(\.topic)).sorted(), failures: 1, done)
    }
}

extension ListOffsetsRequest {
    init(_ keys: [TopicPartition], at timestamp: Int64, isCommitted: Bool = false, timeoutMs: Int32) {
        self.init(
            replicaId: -1, isolationLevel: isCommitted ? 1 : 0,
            topics: keys.topics { .init(partitionIndex: $0.partition, timestamp: timestamp) }, timeoutMs: timeoutMs)
    }
}

extension ListOffsetsResponse {
    var offsets: ImportCluster.Results<Int64> { places.mapValues { $0.map(\.offset) } }

    var places: ImportCluster.Results<Partition> {
        topics.results { key, found throws(HoldfastError) in
            try found.errorCode.checkReading(key.name)
            guard (0..<1 << 56).contains(found.offset) else {
                throw .temporary("\(key.name) has offset \(found.offset)")
            }
            return found
        } index: {
            $0.partitionIndex
        }
    }
}

extension Array {
    /// The elements, in parts that fit into one request.
    var parts: [[Element]] {
        let size = ImportCluster.maximumItems
        return stride(from: 0, to: count, by: size).map { Array(self[$0...].prefix(size)) }
    }

    /// Splits the array wherever `name` changes.
    func runs(by name: (Element) -> String) -> [[Element]] {
        var runs: [[Element]] = []
        for element in self {
            if let last = runs.last?.first, name(last) == name(element) {
                runs[runs.count - 1].append(element)
            } else {
                runs.append([element])
            }
        }
        return runs
    }

    /// Converts the topics of a response into a result for each partition.
    func results<Partition, Value>(
        _ value: (TopicPartition, Partition) throws(HoldfastError) -> Value, index: (Partition) -> Int32
    ) -> ImportCluster.Results<Value> where Element == KafkaTopic<Partition> {
        var results = ImportCluster.Results<Value>()
        for topic in self where topic.name.isPossibleTopic {
            for partition in topic.partitions {
                let key = TopicPartition(topic: topic.name.description, partition: index(partition))
                results[key] = Result { () throws(HoldfastError) in try value(key, partition) }
            }
        }
        return results
    }
}

extension [TopicPartition] {
    /// The topics for a request about these partitions.
    func topics<Partition>(_ partition: (TopicPartition) -> Partition) -> [KafkaTopic<Partition>] {
        sorted().runs(by: \.topic).map { KafkaTopic(name: ByteString($0[0].topic), partitions: $0.map(partition)) }
    }
}

extension Dictionary {
    /// Returns the value of each key, or throws the first error.
    func values<Success>(of keys: [Key]) throws(HoldfastError) -> [Key: Success]
    where Value == Result<Success, HoldfastError> {
        var values: [Key: Success] = [:]
        for key in keys { values[key] = try self[key].required("\(key)").get() }
        return values
    }
}

extension Result {
    var failure: Failure? { if case .failure(let error) = self { error } else { nil } }
    var value: Success? { if case .success(let value) = self { value } else { nil } }
}

extension TopicPartition {
    var name: String { "\(topic)-\(partition)" }
}

extension HoldfastError {
    /// Puts the name of a cluster before the description.
    func prefixed(_ title: String) -> Self {
        var copy = self
        copy.description = "\(title): \(description)"
        return copy
    }
}

extension [String] {
    /// The first names, and the number of the others: "a, b, c and 7 more".
    package var summary: String {
        let shown = prefix(count > 10 ? 8 : 10)
        return shown.joined(separator: ", ") + (count > shown.count ? " and \(count - shown.count) more" : "")
    }
}
