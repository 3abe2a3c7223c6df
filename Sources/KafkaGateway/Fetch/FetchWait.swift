import HoldfastBytes
import HoldfastKafkaWire

/// Fetch request that waits until there are `minBytes` of records, or until its deadline.
final class FetchWait {
    let session: KafkaSession
    let ticket: ResponseQueue.Ticket
    let header: KafkaRequestHeader
    let request: FetchRequest
    /// End of the wait.
    let deadline: Instant
    /// Order of arrival among the node's waiting fetches.
    var number: UInt64 = 0
    /// Position in `FetchDeadlines`.
    var place = 0
    /// Whether the fetch still waits, and is queued for a search because one of its partitions has changed.
    var isWoken = false
    unowned let watch: FetchWatch
    /// Approximate memory that a waiting fetch needs for each partition of the request, in bytes.
    static let bytesPerPartition = 160

    /// The request must not have an error: errors are reported without a wait.
    init(
        session: KafkaSession, ticket: ResponseQueue.Ticket, header: KafkaRequestHeader, request: FetchRequest,
        deadline: Instant, watch: FetchWatch
    ) {
        self.session = session
        self.ticket = ticket
        self.header = header
        self.request = request
        self.deadline = deadline
        self.watch = watch
    }

    /// Records that a response would have now, even if there are fewer than `minBytes`.
    func searchAgain() -> FetchReader {
        var reader = FetchReader(for: session)
        reader.locate(request)
        return reader
    }
}
