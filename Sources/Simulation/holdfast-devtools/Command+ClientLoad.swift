import HoldfastBytes
import HoldfastCLICore
import HoldfastClient
import HoldfastSystemIO

extension Command {
    static let clientLoad = Command.awaiting(
        "client-load", "generate load with the Swift client, for 'cluster/bench --sections swift-client'",
        flags: [
            Flag("mode", "MODE", "produce, send, consume, idle, listen or stall", need: .required),
            Flag("brokers", "LIST", "Kafka ports of the nodes", need: .required),
            Flag("topic", "NAME", "an existing topic", need: .required),
            Flag("records", "N", "number of records", default: "1"),
            Flag("size", "BYTES", "size of a record", default: "1"),
        ],
        examples: ["holdfast-devtools client-load --mode produce --brokers 127.0.0.1:9092 --topic load"]
    ) { arguments in
        let mode = try arguments.text("mode")
        let brokers = try arguments.text("brokers").split(separator: ",")
        let load = try ClientLoad(
            topic: arguments.text("topic"), count: arguments.integer("records", in: 1...1 << 40),
            value: [UInt8](repeating: 97, count: arguments.integer("size", in: 1...1 << 20)))
        let holdfast = try Holdfast(.init(bootstrap: brokers.map(String.init)))
        // The load runs on Swift's thread pool, as in an application.
        try await Task.detached { try await load.run(mode, holdfast) }.value
        return 0
    }
}

/// A load that uses only the client's public API.
private struct ClientLoad {
    let topic: String
    let count: Int
    let value: [UInt8]

    func run(_ mode: String, _ holdfast: Holdfast) async throws {
        let producer = holdfast.producer()
        defer { extendLifetime(producer) }
        // This record sets up connections and metadata before the measurement.
        try await producer.send(value, to: topic)
        let began = SystemClock.now
        switch mode {
        case "send": for _ in 0..<count { try await producer.send(value, to: topic) }
        case "produce":
            for _ in 0..<count { try await producer.enqueue(value, to: topic) }
            try await producer.flush()
        case "consume":
            var next: Int64 = 0
            for try await record in holdfast.read(topic) {
                if record.offset != next || record.value == nil { throw CommandError.failed("no offset \(next)") }
                next += 1
                if next == count { break }
            }
        case "idle":
            try Output.printAll("waiting\n")
            try await holdfast.run()
        case "listen", "stall":
            try await holdfast.consume([topic], group: mode) { records in
                for try await _ in records {
                    try Output.printAll("waiting\n")
                    if mode == "stall" { try await holdfast.run() }
                }
            }
        default: throw CommandError.failed("there is no mode '\(mode)'")
        }
        let rate = Double(count) / (SystemClock.now - began).fractional(.seconds)
        try Output.printAll("{\"records_per_s\": \(Int(rate))}\n")
    }
}
