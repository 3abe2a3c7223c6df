import HoldfastBytes
import HoldfastLogStore
import HoldfastPorts
import HoldfastRaft
import HoldfastRecords
import HoldfastSystemIO
import HoldfastTestSupport

@testable import HoldfastBackup
@testable import HoldfastBroker
@testable import HoldfastNode
@testable import HoldfastObjectStorage

extension FuzzTarget {
    static let backupListing = FuzzTarget(
        "backup-listing", "names in a bucket, one a line; what they can restore, they still can after a sweep",
        seeds: {
            let writers = [WriterID(index: 3, token: 1), WriterID(index: 9, token: 2)]
            let base = BaseBackup(first: 2, last: 4, timeMs: 5, stateLength: 1, writer: writers[0], counter: 1)
            let rows: [(UInt64, UInt64, Int)] = [(2, 5, 0), (6, 8, 0), (6, 12, 1), (20, 21, 1)]
            let parts = rows.map {
                PartName(first: $0.0, last: $0.1, timeMs: 6, stored: 2..<$0.0, writer: writers[$0.2], counter: 2)
            }
            let others: [BackupObject] = [
                .manifest(base), .state(base, offset: 0), .writer(writers[1], after: 5), .removals(parts[0]),
                .remoteSegment(writers[0], counter: 3), .remoteSegment(writers[1], counter: 1), .probe(4),
                .marker(node: 2),
                .claim(RemoteSegmentID(timeline: TimelineID(2), writer: writers[0], counter: 3)),
            ]
            let removal = Removal(entry: 5, timeMs: 6, kind: .queuePurged, name: "q")
            let names = (parts.map(BackupObject.part) + others).map { $0.name(in: TimelineID(1)) }
            return [ByteSlice(utf8: names.joined(separator: "\n")), RemovalList.encode([removal])]
        },
        run: { input in
            _ = accepted { try RemovalList.decode(input) }
            // The client of a bucket refuses a list with a longer name.
            let lines = ByteString(input).split(separator: "\n").filter { $0.count <= 1024 }
            let names = Set(lines).sorted().map(\.description)
            func listing(without deleted: [BackupObject] = []) -> BackupListing {
                let gone = Set(deleted.map { $0.name(in: TimelineID(1)) })
                let left = names.filter { !gone.contains($0) }
                return BackupListing(TimelineID(1), left.map { StoredObject(name: $0, size: 1, modifiedMs: 0) })
            }
            sweepRemoteSegments(of: listing())
            let catalog = BackupCatalog(listing())
            for branch in catalog.branches { _ = BackupCatalog(listing(), branch: branch.writer) }
            guard catalog.branches.count == 1, let last = catalog.ranges.last?.entries.upperBound,
                let base = catalog.base(forEntry: last)?.name
            else { return }
            let writer = catalog.branches[0].writer
            let sweep = BackupSweep(
                listing(), keeping: [KeptBaseBackup(base)], from: base.first, mark: last, writer: writer)
            require(sweep.damage == nil, "a restorable base backup is complete")
            let after = listing(without: sweep.manifests + sweep.garbage)
            let again = BackupSweep(
                after, keeping: [KeptBaseBackup(base)], from: base.first, mark: last, writer: writer)
            require(again.damage == nil, "a sweep deletes nothing that a kept base backup needs")
        })

    /// Sweeps a timeline that has no live remote segment. Its own claims stand for those of other timelines.
    private static func sweepRemoteSegments(of listing: BackupListing) {
        var timeline: BackupTimeline?
        BackupTimeline.apply(
            .begin(listing.timeline, token: 2, first: 1, reason: nil), to: &timeline, index: 9, clock: 0)
        guard let timeline else { return }
        _ = listing.hasForeignObjects(for: timeline)
        var sweep = RemoteSegmentSweep([listing], live: [], timeline)
        sweep.spare(listing.claims)
        for case .remoteSegment(let writer, let counter) in sweep.garbage {
            let id = RemoteSegmentID(timeline: listing.timeline, writer: writer, counter: counter)
            require(listing.claims.allSatisfy { $0.precedes(id) }, "a sweep deletes no claimed remote segment")
        }
    }

    static let backupManifest = FuzzTarget(
        "backup-manifest", "the manifest of a base backup",
        seeds: {
            let manifest = BackupManifest(
                cluster: ClusterID(high: 1, low: 2), first: 3, last: LogPoint(index: 4, term: 5, chain: 6),
                stateLength: 7, stateChecksum: 8,
                configuration: GroupConfiguration(membership: Membership(voters: [1, 2], learners: [3])))
            return [manifest.encoded()]
        },
        run: { input in
            guard let manifest = accepted({ try BackupManifest(decoding: input) }) else { return }
            require(try BackupManifest(decoding: manifest.encoded()) == manifest, "\(manifest) survives encoding")
        })

    static let backupPart = FuzzTarget(
        "backup-part", "log entries in a backup, and the search for them after damage", budget: .stream,
        hasTexts: false,
        seeds: {
            let entries = [5, 6].map {
                LogEntry.make(after: 8, index: $0, term: 2, kind: .command, timestamp: 3, payload: [ByteSlice([1, 2])])
            }
            return [BackupPart.encode(entries)]
        },
        run: { input in
            let found = BackupPart.find(in: input)
            guard let entries = accepted({ try BackupPart.decode(input, first: 5) }) else { return }
            require(found.map(\.entry.index) == entries.map(\.index), "the search finds all intact entries")
        })

    static let remoteSegment = FuzzTarget(
        "remote-segment", "the object of a remote segment, and the batches from which a segment is made",
        hasTexts: false,
        seeds: {
            let batches = (0..<3).map { (offset: Int64) in
                let batch = ByteSlice.batch(["value"], timestamp: offset)
                RecordBatch.assign(baseOffset: offset, in: batch)
                return batch
            }
            return [.joined(batches), .joined(built(from: .joined(batches))?.pieces ?? [])]
        },
        run: { input in
            if let (segment, pieces) = built(from: input) {
                let found = RemoteSegmentIndex.describe(.joined(pieces), as: segmentID, storedIndex: 1)
                require(found?.segment == segment || segment.endOffset == .max, "a new remote segment describes itself")
            }
            guard let segment = RemoteSegmentIndex.describe(input, as: segmentID, storedIndex: 1)?.segment else {
                return
            }
            let bytes = input.dropFirst(segment.byteCount)
            let index = try RemoteSegmentIndex(decoding: bytes, of: segment)
            require(index.encoded() == bytes, "the index survives encoding")
            require(index.rows(from: segment.endOffset - 1).count == 1, "the last row has the last offset")
            require(index.row(reaching: segment.maxTimestamp, from: 0) != nil, "a row has the largest timestamp")
            var reader = ByteReader(ByteWriter.bytes { segment.encode(into: &$0) })
            require(try RemoteSegment(from: &reader) == segment, "a snapshot can have the remote segment")
        })

    private static let segmentID = RemoteSegmentID(
        timeline: TimelineID(1), writer: WriterID(index: 2, token: 3), counter: 4)

    private static func built(from batches: ByteSlice) -> (segment: RemoteSegment, pieces: [ByteSlice])? {
        var builder = RemoteSegmentBuilder(PartitionKey(topic: 0, partition: 0), from: 0, rowBytes: 150)
        return accepted { try builder.add([batches]) }.flatMap { builder.finish(as: segmentID, storedIndex: 1) }
    }

    static let bucketXML = FuzzTarget(
        "bucket-xml", "a list of objects or an error, as a bucket sends it",
        seeds: {
            [
                "<Contents><Key>a&amp;&#x62;</Key><LastModified>2026-03-01T14:30:00.250Z</LastModified></Contents>",
                "<Error><Code>NoSuchKey</Code></Error>",
            ].map { ByteSlice(utf8: $0) }
        },
        run: { input in
            let document = XMLText(input)
            _ = (document.text(of: "Code"), document.hasEnd(of: "Error"))
            for object in document.elements("Contents", limit: ObjectPage.maximumCount) {
                _ = (object.text(of: "Key"), object.text(of: "LastModified").flatMap(CalendarTime.parse))
            }
        })
}
