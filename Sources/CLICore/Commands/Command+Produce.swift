import Glibc
import HoldfastBytes
import HoldfastBlockingClient

extension Command {
    static let produce = Command(
        "produce", "send each line of standard input as a record",
        flags: [
            Flag("topic", "NAME", "name of the topic", need: .required, isOperand: true),
            Flag("key-separator", "TEXT", "text between key and value in each line; without it, records have no key"),
            Flag("acks", "none|leader|quorum", "nodes that must confirm a record", default: "quorum"),
            Flag("partition", "N", "partition for all records [chosen by key, or spread over all]"),
            Flag("compression", "none|gzip|snappy|lz4|zstd", "compression of the records", default: "none"),
        ] + Flag.kafkaCluster,
        details: """
            Prints the number of delivered records on standard error. The exit code is 1 if a record was not delivered.
            """
    ) { arguments throws(CommandError) in
        let topic = try arguments.topic()
        let separator = arguments.has("key-separator") ? Array(try arguments.text("key-separator").utf8) : []
        let partition = arguments.has("partition") ? Int32(try arguments.integer("partition", in: 0...1_000_000)) : nil
        let cluster = try KafkaCluster(arguments)
        var settings = cluster.producerSettings
        settings.acknowledgement = try arguments.choice("acks", AcksOption.self).acknowledgement
        settings.compression = try arguments.choice("compression", RecordCompression.self)
        let tally = DeliveryTally()
        let producer = try withProgress { () throws(HoldfastError) in
            try HoldfastProducer(bootstrap: cluster.bootstrap, settings: settings) { tally.count($0) }
        }
        var failure: CommandError?
        do throws(CommandError) {
            try forEachLine(for: producer, tally, bufferLimit: settings.bufferBytes / 2) { line throws(HoldfastError) in
                let (key, value) = split(line, at: separator)
                try producer.send(topic: topic, partition: partition, key: key, value: value)
            }
        } catch {
            failure = error
        }
        // After an error, `close` still delivers the records that the producer had accepted before.
        producer.close()
        Console.error(tally.summary)
        if let failure { throw failure }
        return tally.failed == 0 ? 0 : 1
    }

    /// Calls `body` for each line of standard input. Reading stops while `bufferLimit` bytes of records are pending.
    private static func forEachLine(
        for producer: HoldfastProducer, _ tally: DeliveryTally, bufferLimit: Int,
        _ body: (ByteSlice) throws(HoldfastError) -> Void
    ) throws(CommandError) {
        var input = LineInput()
        let isInteractive = isatty(STDIN_FILENO) == 1
        while !input.isAtEnd {
            Progress.show(isInteractive ? "" : "\(NumberText.grouped(tally.delivered)) records delivered")
            // While records are pending, do not block for the next line: the producer sends only inside `poll`.
            guard producer.bufferedBytes < bufferLimit,
                try input.isReady(timeoutMilliseconds: producer.pendingRecords > 0 ? 0 : -1)
            else {
                producer.poll(timeoutMilliseconds: 5)
                continue
            }
            for line in try input.next() { try translatingErrors { () throws(HoldfastError) in try body(line) } }
        }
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

final class DeliveryTally {
    private(set) var delivered = 0
    private(set) var failed = 0
    private var firstError: HoldfastError?

    func count(_ delivery: Delivery) {
        if case .failed(let error, _) = delivery.outcome {
            failed += 1
            firstError = firstError ?? error
        } else {
            delivered += 1
        }
    }

    var summary: String {
        let text = "produced \(delivered) records"
        guard let firstError else { return text }
        return "\(text), \(failed) failed; first error: \(firstError)"
    }
}
