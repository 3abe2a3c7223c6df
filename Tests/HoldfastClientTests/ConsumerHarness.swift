import HoldfastBytes
import HoldfastRecords
import Testing

@testable import HoldfastClient

/// A whole client, and a cluster whose topic "t" has records in batches of three. Each record has its offset as its
/// timestamp, and the value "v" with its offset.
struct ConsumerHarness {
    let network: FakeNetwork
    let client: Holdfast
    let events = Locked<[ClientEvent.Kind]>([])

    /// - Parameter count: number of records in each partition.
    init(
        _ count: Int, partitions: Int = 1, codec: RecordCompression = .none, padding: Int = 0,
        prepare: (FakeCluster) throws -> Void = { _ in }
    ) throws {
        let cluster = FakeCluster(partitions: partitions)
        for first in stride(from: 0, to: count, by: 3) {
            var builder = RecordBatchBuilder(capacity: 128)
            for number in first..<min(first + 3, count) {
                let value = ByteSlice(utf8: "v\(number)" + String(repeating: " ", count: padding))
                builder.append(key: nil, value: value, timestamp: Int64(number))
            }
            let batch = try codec.apply(to: builder.finish())
            for partition in 0..<partitions { try cluster.append(batch, to: partition) }
        }
        try prepare(cluster)
        network = try FakeNetwork(cluster)
        client = try network.client { [events] in $0.observer = { event in events.withLock { $0.append(event.kind) } } }
    }

    /// Runs `body` on the client's thread, after some simulated seconds.
    @discardableResult
    func cluster<Value: Sendable>(
        after seconds: Int = 0, _ body: @escaping @Sendable (FakeCluster) -> Value
    ) async throws -> Value {
        try await client.runtime.call { [network, engine = client.runtime.engine] call in
            engine.after(.seconds(seconds)) { call.finish(.success(body(network.cluster))) }
        }
    }

    var committed: [Int32: Int64] { get async throws { try await cluster { $0.group.offsets } } }
}

extension FakeCluster {
    func append(_ batch: ByteSlice, to partition: Int = 0) throws {
        let (header, base) = (try RecordBatchHeader(batch), topics["t"]?[partition].end ?? 0)
        RecordBatch.assign(baseOffset: base, leaderEpoch: epoch, in: batch)
        topics["t"]?[partition].batches.append(.init(bytes: batch, header: header, baseOffset: base))
        topics["t"]?[partition].end += Int64(header.recordCount)
    }
}

extension ConsumerSettings {
    init(_ change: (inout Self) -> Void) {
        self.init()
        change(&self)
    }
}

/// Compiles faster than an `#expect` for each comparison.
func expect<Value: Equatable>(_ found: Value, _ wanted: Value, at location: SourceLocation = #_sourceLocation) {
    #expect(found == wanted, sourceLocation: location)
}

nonisolated(nonsending) func errorCode(
    _ body: nonisolated(nonsending) () async throws -> Void
) async -> HoldfastError.Code? {
    do { try await body() } catch { return (error as? HoldfastError)?.code ?? .init("\(error)") }
    return nil
}
