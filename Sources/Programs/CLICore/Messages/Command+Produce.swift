import HoldfastBytes
import HoldfastClient

extension Command {
    static let produce = Command.awaiting(
        "produce", "send each line of standard input as a record",
        flags: [
            Flag("topic", "NAME", "name of the topic", need: .required, isOperand: true),
            Flag("key-separator", "TEXT", "separator between the key and the value in each line"),
            Flag("key", "KEY", "key for lines that have none"),
            Flag(switch: "tombstone", "send an empty value as null, which deletes the key in a compacted topic"),
            Flag.acks,
            Flag("partition", "N", "partition for all records [chosen by key, or spread over all]"),
            Flag("compression", "none|gzip|snappy|lz4|zstd", "compression codec", default: "none"),
        ] + MessageInput.flags + Flag.cluster,
        details: """
            The number of delivered records is printed to standard error. The exit code is 1 if any record was not
            delivered. With --acks none, rejected records go unnoticed. --acks leader takes effect only on topics with
            holdfast.acks.leader=allow; other topics still wait for a quorum.

            \(TimeText.help)
            """,
        examples: [
            "echo hello | holdfast produce orders --acks all",
            "holdfast consume orders --json | holdfast produce copy --json",
        ]
    ) { arguments in
        let input = try MessageInput(arguments, topic: try arguments.topic())
        let acks = try arguments.choice("acks", AcksOption.self).acknowledgement
        let compression = try arguments.choice("compression", among: RecordCompression.allCases.map { ($0.name, $0) })
        let cluster = try KafkaCluster(arguments)
        var settings = cluster.producerSettings
        settings.acks = acks
        settings.compression = compression
        settings.linger = .milliseconds(5)
        let client = try await cluster.connect()
        if acks == .leader { await explainLeaderAcks(of: try arguments.topic(), client.admin) }
        let producer = client.producer(settings)
        var failure: (any Error)?
        do {
            // Watch one record at a time, so that an endless input ends when its records are refused.
            var watched: Receipt?
            try await input.forEachBatch { batch in
                if try watched?.result?.get() != nil { watched = nil }
                for item in batch {
                    let receipt = try await producer.enqueue(item.record)
                    watched = watched ?? receipt
                }
            }
        } catch {
            failure = error
        }
        do { try await producer.flush() } catch { failure = failure ?? error }
        do { try await client.shutdown() } catch { failure = failure ?? error }
        let counts = await client.statistics()
        let failed = counts.recordsFailed > 0 ? ", \(counts.recordsFailed) failed" : ""
        Console.error("produced \(NumberText.count(counts.recordsSent, "record"))\(failed)")
        if let failure { throw failure }
        return 0
    }

    /// Tells the user if the topic gives quorum acks to a producer that asks for the leader's.
    private static func explainLeaderAcks(of topic: String, _ admin: Admin) async {
        let setting = "holdfast.acks.leader=allow"
        do {
            let configs = try await admin.topicConfigs(topic)
            if configs.contains(where: { "\($0.name)=\($0.value ?? "")" == setting }) { return }
        } catch {
            // A topic that is created by its first record has the default setting.
            guard error.code == .notFound else {
                return Console.error("note: '\(topic)' uses quorum acks unless it has \(setting); \(error)")
            }
        }
        Console.error(
            "note: '\(topic)' uses quorum acks, although you asked for leader acks. Leader acks are faster, but a\n"
                + "failover can lose acknowledged records. Queues never allow them. To allow them for a topic:\n"
                + "  holdfast topic configure \(topic) \(setting)")
    }

    /// Divides a line at the first separator. A line without a separator has no key.
    static func split(_ line: ByteSlice, at separator: [UInt8]) -> (key: ByteSlice?, value: ByteSlice) {
        guard !separator.isEmpty, line.count >= separator.count else { return (nil, line) }
        for start in 0...(line.count - separator.count) {
            if separator.indices.allSatisfy({ line[start + $0] == separator[$0] }) {
                return (line.slice(0, start), line.dropFirst(start + separator.count))
            }
        }
        return (nil, line)
    }
}
