import HoldfastBroker
import HoldfastBytes
import HoldfastPorts

@testable import HoldfastNode

extension FuzzTarget {
    static let backupListing = FuzzTarget(
        "backup-listing", "names in a bucket, one a line; what they can restore, they still can after a sweep",
        seeds: {
            let writers = [WriterID(index: 3, token: 1), WriterID(index: 9, token: 2)]
            let base = BackupBase(first: 2, last: 4, timeMs: 5, stateLength: 1, writer: writers[0], counter: 1)
            let rows: [(UInt64, UInt64, Int)] = [(2, 5, 0), (6, 8, 0), (6, 12, 1), (20, 21, 1)]
            let parts = rows.map {
                PartName(first: $0.0, last: $0.1, timeMs: 6, stored: 2..<$0.0, writer: writers[$0.2], counter: 2)
            }
            let others: [BackupObject] = [.manifest(base), .state(base, offset: 0), .writer(writers[1], after: 5)]
            let names = (parts.map(BackupObject.part) + others).map { $0.name(in: HistoryID(1)) }
            return [ByteSlice(utf8: names.joined(separator: "\n")), RemovalList.encode([])]
        },
        run: { input in
            _ = accepted { try RemovalList.decode(input) }
            let names = Set(input.text.split(separator: "\n").map(String.init)).sorted()
            func listing(without deleted: [BackupObject] = []) -> BackupListing {
                let gone = Set(deleted.map { $0.name(in: HistoryID(1)) })
                let left = names.filter { !gone.contains($0) }
                return BackupListing(HistoryID(1), left.map { StoredObject(name: $0, size: 1, modifiedMs: 0) })
            }
            let catalog = BackupCatalog(listing())
            for branch in catalog.branches { _ = BackupCatalog(listing(), branch: branch.writer) }
            guard catalog.branches.count == 1, let last = catalog.ranges.last?.entries.upperBound,
                let base = catalog.base(forEntry: last)?.name
            else { return }
            let writer = catalog.branches[0].writer
            let sweep = BackupSweep(listing(), keeping: [KeptBase(base)], from: base.first, mark: last, writer: writer)
            require(sweep.damage == nil, "a restorable base is complete")
            let after = listing(without: sweep.manifests + sweep.garbage)
            let again = BackupSweep(after, keeping: [KeptBase(base)], from: base.first, mark: last, writer: writer)
            require(again.damage == nil, "a sweep deletes nothing that a kept base needs")
        })
}
