import Glibc
import HoldfastBlockingClient
import HoldfastRecords

struct ConsumeRun {
    private let topic: String
    private let consumer: HoldfastConsumer
    /// Offset at which to stop, by partition. Nil with `--follow`, which does not stop at the end.
    private let ends: [Int32: Int64]?
    private let count: Int
    private let printsKey: Bool
    private let printsOffset: Bool

    init(_ arguments: Arguments) throws(CommandError) {
        let topic = try arguments.topic()
        let partition = try Self.partition(arguments)
        let start = try Self.start(arguments)
        count = arguments.has("count") ? try arguments.integer("count", in: 0...Int.max) : Int.max
        printsKey = arguments.has("print-key")
        printsOffset = arguments.has("print-offset")
        let cluster = try KafkaCluster(arguments)
        let admin = try cluster.admin()
        let consumer = try Command.withProgress { () throws(HoldfastError) in
            try HoldfastConsumer(bootstrap: cluster.bootstrap, settings: cluster.consumerSettings)
        }
        let ranges = try Command.withProgress { () throws(HoldfastError) in
            try consumer.assign(topic: topic, partitions: partition.map { [$0] }, from: start)
            return try admin.offsets(of: topic)
        }
        let numbers = partition.map { [$0] } ?? ranges.indices.map { Int32($0) }
        ends = arguments.has("follow")
            ? nil : Dictionary(uniqueKeysWithValues: numbers.map { ($0, ranges[Int($0)].end) })
        self.topic = topic
        self.consumer = consumer
    }

    private static func partition(_ arguments: Arguments) throws(CommandError) -> Int32? {
        if try arguments.text("partition") == "all" { return nil }
        return Int32(try arguments.integer("partition", in: 0...1_000_000))
    }

    private static func start(_ arguments: Arguments) throws(CommandError) -> StartPosition {
        let text = try arguments.text("from")
        if arguments.has("from-beginning") || text == "earliest" { return .earliest }
        if text == "latest" { return .latest }
        if text.hasPrefix("@"), let milliseconds = Int64(text.dropFirst()), milliseconds >= 0 {
            return .timestamp(milliseconds: milliseconds)
        }
        guard let offset = Int64(text), offset >= 0 else {
            throw .usage("--from '\(text)' is neither earliest, latest, an offset nor @MILLISECONDS")
        }
        return .offset(offset)
    }

    func print() throws(CommandError) {
        var output = Output()
        var printed = 0
        let isTerminal = isatty(STDOUT_FILENO) == 1
        while printed < count && !isDone {
            Progress.show(isTerminal ? "" : "\(NumberText.grouped(printed)) records read")
            let records = try Command.translatingErrors { () throws(HoldfastError) in
                try consumer.poll(timeoutMilliseconds: 500)
            }
            for record in records where printed < count && record.offset < ends?[record.partition] ?? Int64.max {
                try print(record, to: &output)
                printed += 1
            }
            try output.flush()
        }
    }

    private var isDone: Bool {
        guard let ends else { return false }
        return ends.allSatisfy { number, end in
            consumer.position(topic: topic, partition: number).map { $0 >= end } ?? true
        }
    }

    private func print(_ record: ConsumedRecord, to output: inout Output) throws(CommandError) {
        if printsOffset { try output.write("\(record.partition):\(record.offset)\t") }
        if printsKey {
            if let key = record.record.key { try output.write(key) } else { try output.write("null") }
            try output.write("\t")
        }
        if let value = record.record.value { try output.write(value) } else { try output.write("null") }
        try output.write("\n")
    }
}
