import HoldfastClient
import HoldfastSystemIO

struct ConsumeRun {
    private let topic: String
    private let partition: Int?
    private let group: String?
    private let start: OffsetTarget
    /// Distance from each partition's end, from `--from -N`.
    private let offsetsBeforeEnd: Int?
    private let last: Int?
    private let until: Int64?
    private let follows: Bool
    private let count: Int
    private let format: MessageFormat
    private var settings = ConsumerSettings()

    init(_ arguments: Arguments) throws(CommandError) {
        try arguments.allowOne(of: "from", "from-beginning", "since", "last")
        try arguments.allowOne(of: "until", "follow")
        for flag in ["partition", "since", "last"] { try arguments.allowOne(of: "group", flag) }
        topic = try arguments.topic()
        partition = try arguments.partition()
        until = try arguments.time("until")
        group = arguments.has("group") ? try Command.groupName(arguments) : nil
        let number = Int32(try arguments.text("from"))
        offsetsBeforeEnd = number.flatMap { $0 < 0 ? -Int($0) : nil }
        let from = offsetsBeforeEnd == nil ? try OffsetTarget(arguments, "from") : .latest
        if arguments.given("from") == "latest", !arguments.has("follow"), !arguments.has("group") {
            throw .usage("there are no records after the end yet; add --follow to wait for them")
        }
        start = try arguments.time("since").map { .time($0) } ?? from
        last = arguments.has("last") ? try arguments.integer("last", in: 1...1_000_000) : nil
        count = arguments.has("count") ? try arguments.integer("count", in: 0...Int.max) : .max
        follows = arguments.has("follow")
        format = try MessageFormat(arguments)
        settings.readsUncommitted = arguments.has("uncommitted")
        if case .time(let since) = start, let until, since >= until {
            let flag = arguments.has("since") ? "since" : "from"
            throw .usage("--\(flag) (\(CalendarTime.iso(since))) must be before --until (\(CalendarTime.iso(until)))")
        }
    }

    private var end: ReadEnd { until.map { .time($0) } ?? .end }

    func print(from client: Holdfast) async throws {
        // A group would wait for a topic whose name is mistyped.
        _ = try await client.admin.describeTopic(topic)
        var settings = settings
        settings.maximumRecords = count
        let from = try await firstRecords(client)
        let until = follows ? .never : end
        guard let group else {
            let partitions = partition.map { [Int32($0)] }
            let records = client.read(topic, partitions: partitions, from: from, until: until, settings: settings)
            return try await print(records.batches)
        }
        let handover = Handover()
        if handover.isOneByOne { settings.batchRecords = 1 }
        try Interruption.shutDown(client)
        try await client.consume([topic], group: group, from: from, until: until, settings: settings) {
            try await print($0.batches, handover)
        }
    }

    nonisolated(nonsending) private func print(_ batches: ConsumedBatches, _ handover: Handover? = nil) async throws {
        var output = Output()
        var printed = 0
        Progress.show("")
        for try await batch in batches {
            for record in batch {
                let message = PrintedMessage(
                    topic: topic, partition: record.partition, offset: record.offset, timestamp: record.timestamp,
                    key: record.key, value: record.value, headers: record.headers)
                printed += 1
                try format.write(message, number: printed, to: &output)
            }
            // A group may commit this batch as soon as the loop asks for the next one.
            try output.flush()
            try handover?.wait()
            Progress.show(format.isTerminal ? "" : NumberText.count(printed, "record") + " read")
        }
    }

    private func firstRecords(_ client: Holdfast) async throws -> ReadStart {
        if let last { return .offsets(try await offsets(ofLast: last, client)) }
        if let offsetsBeforeEnd { return .last(offsetsBeforeEnd) }
        return switch start {
        case .earliest: .earliest
        case .latest: .latest
        case .offset(let offset): .offset(offset)
        case .time(let time): .time(time)
        }
    }

    /// Finds the offsets from which all partitions together have their `wanted` newest records.
    private func offsets(ofLast wanted: Int, _ client: Holdfast) async throws -> [Int32: Int64] {
        var starts = [Int32: Int64]()
        var newest = [(time: Int64, offset: Int64, partition: Int32)]()
        for (key, range) in try await client.admin.ranges(of: topic, only: partition) {
            var upper = range.end
            if let until { upper = try await client.admin.offset(of: key, at: until) }
            var found = [(time: Int64, offset: Int64)]()[...]
            var lower = upper
            var width = Int64(wanted)
            // Transactions and compaction leave offsets without a record, so the range may have to grow.
            while found.count < wanted, lower > range.start {
                found = []
                lower = max(upper - width, range.start)
                width = width * 4
                let records = client.read(
                    topic, partitions: [key.partition], from: .offset(lower), until: end, settings: settings)
                for try await record in records {
                    found.append((record.timestamp, record.offset))
                    if found.count > wanted { found.removeFirst() }
                }
            }
            starts[key.partition] = found.last.map { $0.offset + 1 } ?? lower
            // A record never counts as newer than a later one of its partition.
            var time = Int64.max
            for record in found.reversed() {
                time = min(time, record.time)
                newest.append((time, record.offset, key.partition))
            }
            newest = Array(newest.sorted(by: >).prefix(wanted))
        }
        for record in newest { starts[record.partition] = record.offset }
        return starts
    }
}
