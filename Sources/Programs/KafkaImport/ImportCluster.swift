import HoldfastBytes
import HoldfastClient
import HoldfastKafkaWire

/// Runs the engines of both clusters until `isDone` returns true. It throws if the process must end.
package typealias ImportWait = (_ isDone: () -> Bool) throws -> Void

/// The source or the destination of an import. Its calls block, but the `Copier` goes on while they wait.
final class ImportCluster {
    typealias Results<Value> = [TopicPartition: Result<Value, HoldfastError>]

    /// Maximum number of calls that run at once.
    private static let maximumCalls = 64
    /// Maximum number of topics or partitions in one request.
    static let maximumItems = 2_000

    /// "the source" or "Holdfast", for errors.
    let title: String
    let engine: ClientEngine
    let kafka: KafkaClient
    private let wait: ImportWait
    /// Whether a partition of `__consumer_offsets` had no leader when the topics were last listed.
    private(set) var hasOfflineGroups = false

    init(_ title: String, _ engine: ClientEngine, wait: @escaping ImportWait) {
        self.title = title
        self.engine = engine
        self.wait = wait
        kafka = KafkaClient(engine)
    }

    func pause(for duration: Duration, orUntil isDone: () -> Bool = { false }) throws {
        var isOver = false
        let timer = engine.after(duration) { isOver = true }
        defer { timer.cancel() }
        try wait { isOver || isDone() }
    }

    /// Starts an operation for each item, and returns the results in the same order.
    func results<Item, Value>(of items: [Item], _ start: (Item, @escaping Completion<Value>) -> Void) throws
        -> [Result<Value, HoldfastError>]
    {
        var results = [Result<Value, HoldfastError>](repeating: .failure(.cancelled), count: items.count)
        var running = 0
        for (position, item) in items.enumerated() {
            if running == Self.maximumCalls { try wait { running < Self.maximumCalls } }
            running += 1
            start(item) { [title] result in
                running -= 1
                results[position] = result.mapError { $0.prefixed(title) }
            }
        }
        try wait { running == 0 }
        return results
    }

    /// Sends each request, and retries it after temporary errors. `check` throws the error that a response has.
    func callEach<Response: KafkaResponseBody>(
        _ operation: String, _ requests: [(KafkaClient.Target, any KafkaRequestBody)], timeout: Duration? = nil,
        check: @escaping (Response) throws -> Void
    ) throws -> [Result<Response, HoldfastError>] {
        try results(of: requests) { request, done in
            kafka.call(
                operation, request.0, request.1, timeout: timeout,
                read: { (response: Response, _) in
                    try check(response)
                    return response
                }, completion: done)
        }
    }

    /// Sends `items` to the controller, in as many requests as needed. Returns one outcome for each item. The request
    /// is repeated while an outcome has a temporary error.
    func callController<Item, Response: KafkaResponseBody, Outcome: KafkaResult>(
        _ operation: String, _ items: [Item], request: ([Item]) -> any KafkaRequestBody,
        outcomes: KeyPath<Response, [Outcome]>
    ) throws -> [Outcome] {
        let requests = items.parts.map { (KafkaClient.Target.controller, request($0)) }
        let responses = try callEach(operation, requests) { (response: Response) in
            for outcome in response[keyPath: outcomes] where outcome.errorCode.isRetriable {
                try outcome.errorCode.check(operation, outcome.errorMessage)
            }
        }
        return try responses.flatMap { try $0.get()[keyPath: outcomes] }
    }

    /// Asks the leader of each partition once. `read` may leave out partitions for which the response had no room.
    func askLeadersOnce<Response: KafkaResponseBody, Value>(
        _ operation: String, about keys: [TopicPartition], wait: Duration = .zero,
        request: ([TopicPartition]) -> any KafkaRequestBody, read: (Response) -> Results<Value>
    ) throws -> Results<Value> {
        let byLeader = Dictionary(grouping: keys) { engine.metadata.leader(of: $0.topic, $0.partition) ?? -1 }
        let calls = byLeader.sorted { $0.key < $1.key }.flatMap { leader, keys in keys.parts.map { (leader, $0) } }
        let responses: [Result<Response, HoldfastError>] = try results(of: calls) { call, done in
            kafka.attempt(request(call.1), at: call.0, wait: wait, done)
        }
        var found = Results<Value>()
        for (call, response) in zip(calls, responses) {
            let values = response.map(read)
            for key in call.1 {
                if call.0 < 0 {
                    found[key] = .failure(.temporary("\(title): \(key.name) has no leader"))
                    continue
                }
                found[key] = values.flatMap {
                    ($0[key] ?? .failure(.timedOut("\(operation) of \(key.name)", cause: nil))).mapError {
                        $0.prefixed(title)
                    }
                }
            }
        }
        return found
    }

    /// Like `askLeadersOnce`, with retries.
    func askLeaders<Response: KafkaResponseBody, Value>(
        _ operation: String, about keys: [TopicPartition], request: ([TopicPartition]) -> any KafkaRequestBody,
        read: (Response) -> Results<Value>
    ) throws -> Results<Value> {
        try retry(keys) { try askLeadersOnce(operation, about: $0, request: request, read: read) }
    }

    /// Repeats `attempt` until each partition has a value or a permanent error, or until no time is left.
    func retry<Value>(_ keys: [TopicPartition], _ attempt: ([TopicPartition]) throws -> Results<Value>) throws
        -> Results<Value>
    {
        var found = Results<Value>()
        var remaining = keys.sorted()
        var deadline = engine.now + engine.operationTimeout
        var failures = 0
        while !remaining.isEmpty {
            found.merge(try attempt(remaining)) { _, new in new }
            let count = remaining.count
            remaining.removeAll { if case .failure(let error)? = found[$0] { !error.isRetriable } else { true } }
            if remaining.count < count {
                deadline = engine.now + engine.operationTimeout
                continue
            }
            if engine.now >= deadline { break }
            try pause(for: engine.backoff(after: failures))
            failures += 1
            try refreshLeaders(of: remaining)
        }
        return found
    }

    /// If this fails, the next request for the partitions reports the same problem.
    func refreshLeaders(of keys: [TopicPartition]) throws {
        _ = try results(of: [keys]) { kafka.refreshLeaders(of: $0, $1) }
    }

    /// Finds a special offset (`OffsetLookup`) of each partition. With `isCommitted`, a partition ends before its first
    /// open transaction.
    func offsets(of keys: [TopicPartition], at timestamp: Int64, isCommitted: Bool = false) throws
        -> [TopicPartition: Int64]
    {
        try askLeaders("looking up an offset", about: keys) {
            ListOffsetsRequest($0, at: timestamp, isCommitted: isCommitted, timeoutMs: engine.brokerTimeout)
        } read: { (response: ListOffsetsResponse) in
            response.offsets
        }.values(of: keys)
    }

    /// Lists all topics that the user may describe. A broker may be behind, so others are asked while one of the
    /// `expected` topics is missing.
    func topics(expecting expected: [String] = []) throws -> [String: MetadataResponse.Topic] {
        var topics: [String: MetadataResponse.Topic] = [:]
        let request = MetadataRequest(topics: nil, allowAutoTopicCreation: false)
        for attempt in 0..<4 {
            if attempt > 0 { try pause(for: .milliseconds(400)) }
            let responses = try callEach("listing the topics", [(.controller, request)]) {
                [engine] (response: MetadataResponse) in
                var usable = response
                usable.topics.removeAll(where: \.errorCode.isError)
                try engine.metadata.update(usable, isLastAttempt: false)
                if engine.metadata.controller == nil { throw HoldfastError.noLeader }
            }
            topics = [:]
            for topic in try responses[0].get().topics {
                if let name = topic.name, name.isPossibleTopic { topics[name.description] = topic }
            }
            if expected.allSatisfy({ topics[$0] != nil }) { break }
        }
        hasOfflineGroups = topics["__consumer_offsets"]?.partitions.contains { $0.leaderId < 0 } == true
        return topics
    }

    /// Reads the settings `names` of each topic; nil reads all settings. A topic that is gone has an error.
    func settings(_ names: [ByteString]? = nil, of topics: [String]) throws
        -> [String: Result<[DescribeConfigsResponse.Config], HoldfastError>]
    {
        let requests = topics.parts.map { part -> (KafkaClient.Target, any KafkaRequestBody) in
            let resources = part.map {
                DescribeConfigsRequest.Resource(resourceType: 2, resourceName: ByteString($0), configurationKeys: names)
            }
            return (.controller, DescribeConfigsRequest(resources: resources))
        }
        var found: [String: Result<[DescribeConfigsResponse.Config], HoldfastError>] = [:]
        for topic in topics { found[topic] = .failure(.malformed("no settings of topic '\(topic)'")) }
        for response in try callEach(
            "reading the settings of topics", requests, check: { (_: DescribeConfigsResponse) in })
        {
            for result in try response.get().results where result.resourceName.isPossibleTopic {
                let error = HoldfastError(kafka: result.errorCode, "reading its settings", result.errorMessage)
                found[result.resourceName.description] =
                    result.errorCode.isError ? .failure(error.prefixed(title)) : .success(result.configs)
            }
        }
        return found
    }
}
