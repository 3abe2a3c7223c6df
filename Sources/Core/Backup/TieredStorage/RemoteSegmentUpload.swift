import HoldfastBroker
import HoldfastBytes
import HoldfastNode
import HoldfastPorts

/// Stores one remote segment, and reads all of it back as a consumer would. Releasing it ends its work.
///
/// After any failure, it begins again with the same name and the same bytes. So a late request does no harm, and a
/// failing bucket collects no garbage.
final class RemoteSegmentUpload {
    /// Maximum size of one read, in bytes. A larger row is read alone.
    private static let readBytes = 8 << 20

    let segment: RemoteSegment
    let plan: RemoteSegmentPlan
    var isProposed = false
    /// Whether the bucket has returned the whole remote segment undamaged.
    private(set) var isVerified = false
    /// Error of the last attempt; nil before the first one has failed, and once the remote segment is verified.
    private(set) var failure: ObjectStoreError?

    private var pieces: [ByteSlice]
    /// Tick of the next attempt; nil while one runs, and after a success.
    private var attemptTick: Int? = 0
    private var failureCount = 0
    private let tiering: Tiering
    private unowned let replica: Replica

    init(
        _ segment: RemoteSegment, _ pieces: [ByteSlice], plan: RemoteSegmentPlan, _ tiering: Tiering, _ replica: Replica
    ) {
        self.segment = segment
        self.pieces = pieces
        self.plan = plan
        self.tiering = tiering
        self.replica = replica
    }

    func tick() {
        guard let tick = attemptTick, tick <= replica.context.ticks,
            tiering.openRequests < replica.settings.tiering.segmentsInFlight
        else { return }
        attemptTick = nil
        tiering.store.put(segment.id.name, pieces, done: completion { upload, _ in upload.readIndex() })
    }

    private func readIndex() {
        get(segment.byteCount..<segment.objectByteCount) { upload, bytes in
            do throws(DecodeError) {
                upload.read(try RemoteSegmentIndex(decoding: bytes, of: upload.segment).rows[...])
            } catch {
                upload.failAsDamaged()
            }
        }
    }

    private func read(_ rows: ArraySlice<RemoteSegmentIndex.Row>) {
        guard let first = rows.first else {
            isVerified = true
            failure = nil
            pieces = []
            return
        }
        let part = rows.prefix { $0.end <= max(first.position + Self.readBytes, first.end) }
        get(first.position..<(part.last?.end ?? first.end)) { upload, bytes in
            upload.replica.compute({ RemoteSegmentIndex.areIntact(part, in: bytes) }) { [weak upload] isIntact in
                isIntact ? upload?.read(rows.dropFirst(part.count)) : upload?.failAsDamaged()
            }
        }
    }

    private func get(_ range: Range<Int>, then: @escaping (RemoteSegmentUpload, ByteSlice) -> Void) {
        tiering.store.get(segment.id.name, offset: UInt64(range.lowerBound), count: range.count, done: completion(then))
    }

    /// Counts a request as open until the returned callback runs.
    private func completion<Value>(_ then: @escaping (RemoteSegmentUpload, Value) -> Void) -> (
        Result<Value, ObjectStoreError>
    )
        -> Void
    {
        tiering.openRequests += 1
        return { [weak self, weak tiering] result in
            tiering?.openRequests -= 1
            guard let self else { return }
            switch result {
            case .success(let value): then(self, value)
            case .failure(let error): fail(error)
            }
        }
    }

    private func failAsDamaged() {
        fail(
            ObjectStoreError(
                .unreachable, "get \(segment.id.name): the bucket returned different bytes than it was given"))
    }

    private func fail(_ error: ObjectStoreError) {
        let context = replica.context
        let pause = context.settings.tiering.checkInterval * (1 << min(failureCount, 3))
        attemptTick = max(context.tick(in: pause), context.ticks + 1)
        failureCount += 1
        failure = error
    }
}
