import HoldfastBytes
import HoldfastRecords
import HoldfastTestSupport

extension FuzzTarget {
    static let recordBatch = FuzzTarget(
        "record-batch", "record batches: validated, read, cut to a window and rewritten; valid ones stay valid",
        seeds: {
            [
                sampleBatch(count: 1), sampleBatch(count: 3), .joined([sampleBatch(count: 2), sampleBatch(count: 2)]),
                sampleBatch(count: 4, producer: 77, epoch: 0, sequence: 0),
            ].map { .joined([ByteSlice([5, 40]), $0]) }
        },
        run: { input in
            var choices = ByteReader(input)
            let offset = Int64(choices.choice())
            let maximum = choices.choice() << 2
            let field = choices.part(choices.remaining).detached()
            walk(field)
            if let window = accepted({ try RecordBatch.window(of: field, from: offset, maximumBytes: maximum) }) {
                require(window.count <= field.count, "a window lies inside")
            }
            guard let batches = accepted({ try RecordBatch.split(field) }) else { return }
            require(batches.reduce(0) { $0 + $1.count } == field.count, "batches lie end to end")
            for batch in batches {
                let header = try RecordBatch.validate(batch)
                walk(batch)
                RecordBatch.assign(baseOffset: offset, leaderEpoch: 4, in: batch)
                if header.usesLogAppendTime { RecordBatch.clearAppendTime(in: batch) }
                RecordBatch.stampAppendTime(9, in: batch)
                let rewritten = try RecordBatch.validate(batch)
                require(rewritten.baseOffset == offset && rewritten.maxTimestamp == 9, "rewriting takes")
                walk(batch)
            }
        })

    /// Reads all records as a consumer does, which does not trust the broker.
    private static func walk(_ batch: ByteSlice) {
        guard let records = accepted({ try RecordBatch.allRecords(of: batch) }) else { return }
        for (one, next) in zip(records, records.dropFirst()) {
            require(one.offset < next.offset, "offsets ascend")
        }
    }
}
