import HoldfastBytes
import HoldfastKafkaWire

/// Special timestamps in a ListOffsets request.
package enum OffsetLookup {
    package static let latest: Int64 = -1
    package static let earliest: Int64 = -2
}

extension KafkaClient {
    /// Finds the first record that is not older than `timestamp`, or the end of the partition if there is none.
    /// - Parameters:
    ///   - timestamp: milliseconds since 1970, or a value of `OffsetLookup`.
    ///   - isCommitted: whether the partition ends before its first open transaction.
    @discardableResult
    func offset(
        of key: TopicPartition, at timestamp: Int64, isCommitted: Bool = false,
        _ completion: @escaping Completion<Int64>
    ) -> RetryLoop {
        let subject = "\(key.topic)-\(key.partition)"
        func ask(_ connection: BrokerConnection, _ timestamp: Int64, _ done: @escaping Completion<Int64>) {
            let wanted = ListOffsetsRequest.Partition(partitionIndex: key.partition, timestamp: timestamp)
            let request = ListOffsetsRequest(
                replicaId: -1, isolationLevel: isCommitted ? 1 : 0,
                topics: [.init(name: ByteString(key.topic), partitions: [wanted])], timeoutMs: engine.brokerTimeout)
            connection.send(request, ListOffsetsResponse.self) { result in
                result.then(done) { response in
                    let found = try (response.topics.first?.partitions.first).required(subject)
                    try found.errorCode.check(subject)
                    // Callers calculate with offsets. Only a search by time may find none.
                    guard found.offset >= (timestamp < 0 ? 0 : -1), found.offset < 1 << 56 else {
                        return done(.failure(.temporary("the broker reports offset \(found.offset) for \(subject)")))
                    }
                    done(.success(found.offset))
                }
            }
        }
        return RetryLoop(
            engine, "looking up an offset of \(subject)",
            attempt: { loop, done in
                self.connect(to: .leader(key), failures: loop.failures) { result in
                    result.then(done) { connection in
                        if timestamp < 0 { return ask(connection, timestamp, done) }
                        // The end comes first. Otherwise a record that arrives between the requests would be skipped.
                        ask(connection, OffsetLookup.latest) { result in
                            result.then(done) { end in ask(connection, timestamp) { done($0.map { $0 < 0 ? end : $0 }) }
                            }
                        }
                    }
                }
            }, completion: completion)
    }
}
