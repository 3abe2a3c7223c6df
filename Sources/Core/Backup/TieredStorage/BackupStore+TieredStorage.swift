import HoldfastBroker
import HoldfastBytes
import HoldfastNode
import HoldfastPorts

extension BackupStore {
    /// The effect of `holdfast backup prune` on a timeline.
    package struct Pruning: Equatable {
        /// Names of the objects to delete, in this order.
        package var names: [String]
        /// Numbers of the remote segments among them, and of the segments that stay.
        package var deletedSegments = 0
        package var keptSegments = 0
        /// Another timeline without a readable base backup. It may need any remote segment, so all stay.
        package var unreadable: TimelineID?
    }

    /// Plans the deletion of a timeline, except for the remote segments that another timeline names or a restore
    /// claims. If it has segments, this lists the whole store, and reads a base backup of each other timeline.
    package func pruning(of timeline: TimelineID) throws -> Pruning {
        var pruning = Pruning(names: names(in: timeline))
        let segments = (timelines + remnants).filter { $0.timeline == timeline }.flatMap(\.remoteSegments).map(\.id)
        if segments.isEmpty { return pruning }
        let all = try BackupStore(store)
        let claims = all.remnants.flatMap(\.claims).filter { $0.timeline == timeline }
        var named = Set(segments.filter { segment in claims.contains { !$0.precedes(segment) } })
        for other in all.timelines where other.timeline != timeline {
            // The rest of a pruned timeline names no remote segments.
            if other.baseBackups.isEmpty, other.parts.isEmpty, other.writers.isEmpty { continue }
            let branches: [WriterID?] = BackupCatalog(other).branches.map(\.writer)
            for branch in branches.count > 1 ? branches : [nil] {
                let found = try all.reader(of: other.timeline, branch: branch).inheritedRemoteSegments()
                named.formUnion(found ?? segments)
                if found == nil { pruning.unreadable = other.timeline }
            }
        }
        let kept = Set(segments.filter(named.contains).map { ByteString($0.name) })
        pruning.names.removeAll { kept.contains(ByteString($0)) }
        pruning.keptSegments = kept.count
        pruning.deletedSegments = segments.count - kept.count
        return pruning
    }
}

extension BackupReader {
    /// The remote segments of other timelines that any restorable entry may name; nil if no base backup is readable.
    ///
    /// A cluster inherits segments only when its timeline begins, so the oldest base backup names them all. That is not
    /// true for the base backups of `holdfast backup`, whose cluster writes segments to another timeline.
    fileprivate func inheritedRemoteSegments() throws -> [RemoteSegmentID]? {
        var segments: [RemoteSegmentID]?
        for base in catalog.baseBackups {
            let state: Broker?
            do {
                state = try read(base)?.state
            } catch let error where !(error is ObjectStoreError) {
                // Another build has written the base backup, and can still restore it.
                return nil
            }
            guard let state else { continue }
            segments =
                (segments ?? [])
                + state.remoteSegmentsByPartition.joined().map(\.id).filter { $0.timeline != catalog.timeline }
            if state.backups.timeline?.id == catalog.timeline { break }
        }
        return segments
    }

    /// Reads all remote segments of `state`, and reports the missing and damaged ones. The next one is downloaded
    /// meanwhile.
    package func checkRemoteSegments(of state: Broker) throws {
        let segments = Array(state.remoteSegmentsByPartition.joined())
        func start(_ segment: RemoteSegment) -> BlockingStore.Download {
            downloads.store.startDownload(segment.id.name, count: segment.objectByteCount + 1)
        }
        var next: BlockingStore.Download?
        for (number, segment) in segments.enumerated() {
            let download = next ?? start(segment)
            next = segments.dropFirst(number + 1).first.map(start)
            do {
                if !Self.isIntact(segment, try download()) { report("damaged: \(state.text(of: segment))") }
            } catch let error as ObjectStoreError where error.kind == .notFound {
                report("missing: \(state.text(of: segment))")
            }
        }
    }

    private static func isIntact(_ segment: RemoteSegment, _ bytes: ByteSlice) -> Bool {
        guard bytes.count == segment.objectByteCount else { return false }
        do throws(DecodeError) {
            let index = try RemoteSegmentIndex(decoding: bytes.dropFirst(segment.byteCount), of: segment)
            return RemoteSegmentIndex.areIntact(index.rows[...], in: bytes)
        } catch {
            return false
        }
    }
}
