import HoldfastAccess
import HoldfastBroker
import HoldfastGatewayCore
import HoldfastKafkaWire
import HoldfastOperations

/// Fetch request that waits until there are `minBytes` of records, or until its deadline.
final class FetchWait: LongPollRequest {
    /// Approximate memory that a pending fetch needs for each partition of the request, in bytes.
    static let bytesPerPartition = 160

    private let session: KafkaSession
    let ticket: ResponseQueue.Ticket
    let header: KafkaRequestHeader
    private(set) var request: FetchRequest

    /// Creates the wait for a request without errors. A request with an error gets its response at once instead.
    init(session: KafkaSession, ticket: ResponseQueue.Ticket, header: KafkaRequestHeader, request: FetchRequest) {
        self.session = session
        self.ticket = ticket
        self.header = header
        self.request = request
    }

    /// Finds the records that a response would have now, even if there are fewer than `minBytes`.
    func searchAgain() -> FetchReader {
        var reader = FetchReader(for: session)
        reader.locate(request)
        return reader
    }

    func onChange(endWait: () -> Void) {
        guard followSession() else {
            endWait()
            return reportEndOfSession()
        }
        let found = searchAgain()
        guard found.isSatisfied(by: request) else { return }
        endWait()
        session.complete(self, found)
    }

    func onExpired(_ watch: PartitionWatch) {
        if followSession() { session.completeAtDeadline(self, watch) } else { reportEndOfSession() }
    }

    /// Gives an incremental fetch the partitions that have changed meanwhile. Returns false if its session has ended.
    private func followSession() -> Bool {
        guard request.isIncremental else { return true }
        guard let changes = session.sessionChanges(for: request) else { return false }
        request = changes
        return true
    }

    private func reportEndOfSession() {
        session.fill(ticket, header, FetchResponse(errorCode: .fetchSessionIdNotFound))
    }
}

extension PollQuery {
    init(_ header: KafkaRequestHeader, _ request: FetchRequest, _ view: BrokerView) {
        var positions: [Position] = []
        positions.reserveCapacity(request.partitions.count)
        for topic in request.topics {
            let number = view.topicNumber(of: topic) ?? .max
            for partition in request.partitions[topic.partitions] {
                let key = PartitionKey(topic: number, partition: UInt32(bitPattern: partition.index))
                positions.append(
                    Position(key, offset: partition.fetchOffset, leaderEpoch: partition.currentLeaderEpoch))
            }
        }
        self.init(consume positions, isReadCommitted: request.isReadCommitted, version: header.apiVersion)
    }
}
