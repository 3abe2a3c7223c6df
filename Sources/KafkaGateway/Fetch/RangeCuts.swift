import HoldfastNode

/// Applies the cuts of a `FetchReader`: reads one range after the other, and shortens it to the batches to be sent.
final class RangeCuts {
    private var reader: FetchReader
    private let replica: Replica
    private let completion: (FetchReader) -> Void
    private var isRunning = false
    private var isReading = false

    init(_ reader: FetchReader, _ replica: Replica, _ completion: @escaping (FetchReader) -> Void) {
        self.reader = reader
        self.replica = replica
        self.completion = completion
    }

    /// A read from memory completes at once and calls this method again. The loop and `isRunning` avoid deep recursion.
    func run() {
        guard !isRunning else { return }
        isRunning = true
        defer { isRunning = false }
        while !isReading, let cut = reader.cuts.last {
            isReading = true
            replica.reader.read(reader.ranges[cut.range]) { [self] bytes in
                reader.cut(bytes)
                isReading = false
                run()
            }
        }
        if !isReading { completion(reader) }
    }
}
