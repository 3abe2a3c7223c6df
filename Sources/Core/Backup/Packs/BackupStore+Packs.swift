import HoldfastBroker
import HoldfastBytes
import HoldfastNode
import HoldfastPorts

extension BackupStore {
    /// The effect of `holdfast backup prune` on a history.
    package struct Pruning: Equatable {
        /// Names of the objects to delete, in this order.
        package var names: [String]
        /// Numbers of the packs among them, and of the packs that stay.
        package var deletedPacks = 0
        package var keptPacks = 0
        /// Another history without a readable base. It may need any pack, so all stay.
        package var unreadable: HistoryID?
    }

    /// Plans the deletion of a history, except for the packs that another history names or a restore claims. If it
    /// has packs, this lists the whole store, and reads a base of each other history.
    package func pruning(of history: HistoryID) throws -> Pruning {
        var pruning = Pruning(names: names(in: history))
        let packs = (histories + remnants).filter { $0.history == history }.flatMap(\.packs).map(\.id)
        if packs.isEmpty { return pruning }
        let all = try BackupStore(store)
        let claims = all.remnants.flatMap(\.claims).filter { $0.history == history }
        var named = Set(packs.filter { pack in claims.contains { !$0.precedes(pack) } })
        for other in all.histories where other.history != history {
            // The rest of a pruned history names no packs.
            if other.bases.isEmpty, other.parts.isEmpty, other.writers.isEmpty { continue }
            let branches: [WriterID?] = BackupCatalog(other).branches.map(\.writer)
            for branch in branches.count > 1 ? branches : [nil] {
                let found = try all.reader(of: other.history, branch: branch).inheritedPacks()
                named.formUnion(found ?? packs)
                if found == nil { pruning.unreadable = other.history }
            }
        }
        let kept = Set(packs.filter(named.contains).map { ByteString($0.name) })
        pruning.names.removeAll { kept.contains(ByteString($0)) }
        pruning.keptPacks = kept.count
        pruning.deletedPacks = packs.count - kept.count
        return pruning
    }
}

extension BackupReader {
    /// The packs of other histories that any restorable entry may name; nil if no base is readable.
    ///
    /// A cluster inherits packs only when its history begins, so the oldest base names them all. That is not true for
    /// the bases of `holdfast backup`, whose cluster writes packs to another history.
    fileprivate func inheritedPacks() throws -> [PackID]? {
        var packs: [PackID]?
        for base in catalog.bases {
            let state: Broker?
            do {
                state = try read(base)?.state
            } catch let error where !(error is ObjectStoreError) {
                // Another build has written the base, and can still restore it.
                return nil
            }
            guard let state else { continue }
            packs = (packs ?? []) + state.packsByPartition.joined().map(\.id).filter { $0.history != catalog.history }
            if state.backups.history?.id == catalog.history { break }
        }
        return packs
    }

    /// Reads all packs of `state`, and reports the missing and damaged ones. The next one is downloaded meanwhile.
    package func checkPacks(of state: Broker) throws {
        let packs = Array(state.packsByPartition.joined())
        func start(_ pack: Pack) -> WaitingStore.Download {
            downloads.store.startDownload(pack.id.name, count: pack.objectByteCount + 1)
        }
        var next: WaitingStore.Download?
        for (number, pack) in packs.enumerated() {
            let download = next ?? start(pack)
            next = packs.dropFirst(number + 1).first.map(start)
            do {
                if !Self.isIntact(pack, try download()) { report("damaged: \(state.text(of: pack))") }
            } catch let error as ObjectStoreError where error.kind == .notFound {
                report("missing: \(state.text(of: pack))")
            }
        }
    }

    private static func isIntact(_ pack: Pack, _ bytes: ByteSlice) -> Bool {
        guard bytes.count == pack.objectByteCount else { return false }
        do throws(DecodeError) {
            let index = try PackIndex(decoding: bytes.dropFirst(pack.byteCount), of: pack)
            return PackIndex.areIntact(index.rows[...], in: bytes)
        } catch {
            return false
        }
    }
}
