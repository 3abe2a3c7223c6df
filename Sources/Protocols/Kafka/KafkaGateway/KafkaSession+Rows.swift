import HoldfastBytes
import HoldfastGatewayCore
import HoldfastKafkaWire
import HoldfastNode

/// Responses that can be large are built row by row, over several turns of the event loop.
extension KafkaSession {
    /// Number of bytes of a response that cost one step of the event loop's work budget (`ClientScans`).
    static let bytesPerStep = 4
    /// Size above which a worker thread encodes a response, in bytes.
    private static let largeResponseBytes = 128 << 10

    /// Builds a response from one row for each item, and counts each row as the connection's memory.
    /// - `items` is evaluated when the work begins.
    /// - `row` returns nil to leave an item out. An error ends the work.
    /// - `response` puts the rows together, perhaps on another thread.
    /// - `failure` makes the response if `row` throws, or if the rows are too large. If the protocol has no field for
    ///   the error, it returns nil, and the connection closes.
    func fill<Items: Swift.Sequence, Row: KafkaStructure, Body: KafkaResponseBody>(
        _ ticket: ResponseQueue.Ticket, _ header: KafkaRequestHeader, from items: @escaping @autoclosure () -> Items,
        row: @escaping (Items.Element) throws -> Row?, response: @escaping @Sendable ([Row]) -> Body,
        failure: @escaping (ApiError) -> Body?
    ) {
        let isFlexible = SupportedApis[header.apiKey].isFlexible(header.apiVersion)
        let limit = maximumBytes(ofResponseTo: header.apiKey)
        var rest = Items.Iterator?.none
        var rows = [Row]()
        var bytes = 0
        var refusal = ApiError?.none
        scans.run(for: link) { [self] in
            if rest == nil { rest = items().makeIterator() }
            guard let item = rest?.next() else { return false }
            do {
                guard let next = try row(item) else { return true }
                let size = next.encodedSize(version: header.apiVersion, isFlexible: isFlexible)
                bytes += size
                try reserve(size, of: bytes, limit: limit, for: ticket)
                rows.append(next)
            } catch {
                refusal = error as? ApiError ?? ApiError(.unknownServerError, "\(error)")
            }
            return refusal == nil
        } then: { [self] isComplete in
            guard isComplete else { return }
            guard let refusal else { return encode(ticket, header, bytes: bytes) { [rows] in response(rows) } }
            guard let body = failure(refusal) else { return link.close(reason: "\(header.apiKey): \(refusal.message)") }
            fill(ticket, header, body)
        }
    }

    private func maximumBytes(ofResponseTo key: ApiKey) -> Int {
        switch key {
        case .listGroups, .listConfigResources, .listTransactions: gateway.settings.maximumListBytes
        // These responses about a full cluster exceed the usual limit, but fit into the memory for unread responses.
        case .describeConfigs where !link.isForwarded, .describeProducers:
            max(gateway.settings.maximumResponseBytes, link.responseBudget)
        default: gateway.settings.maximumResponseBytes
        }
    }

    /// Counts a row of `size` bytes, with which the response has `total` bytes.
    private func reserve(_ size: Int, of total: Int, limit: Int, for ticket: ResponseQueue.Ticket) throws(ApiError) {
        scans.charge(size / Self.bytesPerStep)
        guard total <= limit else {
            gateway.metrics.oversizedResponses += 1
            link.note(.tooManyItems)
            throw ApiError(.policyViolation, "the response would exceed \(limit) bytes; ask for less")
        }
        responses.grow(ticket, by: size)
        link.markDirty()
    }

    /// Encodes a response of about `bytes` bytes, on a worker thread if it is large.
    func encode(
        _ ticket: ResponseQueue.Ticket, _ header: KafkaRequestHeader, bytes: Int,
        _ body: @escaping @Sendable () -> some KafkaResponseBody
    ) {
        guard bytes > Self.largeResponseBytes else { return fill(ticket, header, body()) }
        replica.compute({
            var writer = ByteWriter(capacity: bytes)
            body().encodeFrame(into: &writer, version: header.apiVersion, correlationId: header.correlationId)
            return writer.finish()
        }) { [weak self] frame in self?.fill(ticket, [.memory(frame)]) }
    }

    /// Throws unless this node coordinates groups. Leadership can end between two rows.
    func requireCoordinator() throws(ApiError) {
        if let code = gateway.coordinator.refusal { throw ApiError(code, "this node cannot coordinate groups now") }
    }
}

extension Array {
    /// Consecutive parts with at most `size` elements. An empty array has one empty part.
    func parts(of size: Int) -> some Swift.Sequence<[Element]> {
        stride(from: 0, to: Swift.max(count, 1), by: size).lazy.map { Array(self[$0...].prefix(size)) }
    }

    /// Joins the rows that are parts of one element. `join` adds a row to the one before it, or returns false.
    func joiningParts(_ join: (inout Element, Element) -> Bool) -> [Element] {
        reduce(into: []) { joined, row in
            if joined.isEmpty || !join(&joined[joined.count - 1], row) { joined.append(row) }
        }
    }

    /// Joins the consecutive rows of each topic.
    func joiningParts<Partition>() -> [Element] where Element == KafkaTopic<Partition> {
        joiningParts { topic, part in
            if topic.name == part.name { topic.partitions += part.partitions }
            return topic.name == part.name
        }
    }
}

extension KafkaTopic {
    /// The same topic in a response, with one result for each partition.
    func mapPartitions<Answer>(_ answer: (Partition) -> Answer) -> KafkaTopic<Answer> {
        KafkaTopic<Answer>(name: name, partitions: partitions.map(answer))
    }
}

extension KafkaTopicIndexes {
    /// The same topic in a response, with one result for each partition.
    func mapPartitions<Answer>(_ answer: (Int32) -> Answer) -> KafkaTopic<Answer> {
        KafkaTopic(name: name, partitions: partitions.map(answer))
    }
}
