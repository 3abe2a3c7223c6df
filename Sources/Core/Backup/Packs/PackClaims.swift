import HoldfastBroker
import HoldfastBytes
import HoldfastNode
import HoldfastPorts

/// A *claim* protects the packs that a history has inherited from the sweeps of the cluster that has written them.
/// That cluster may still run: as the original of a restore, or as a clone.
///
/// A claim names the newest inherited pack, and covers all earlier ones of that history. It is an object of the heir's
/// history, so `holdfast backup prune` ends it.
///
/// A restored cluster has no history until it runs. So `holdfast restore` stores the same claims below an id of their
/// own. No cluster deletes them, because two restores may share that id.
enum PackClaims {
    /// The claims that `heir` needs for `packs`, one for each other history.
    static func needed(by heir: HistoryID, for packs: [[Pack]]) -> [BackupObject] {
        var newest: [PackID] = []
        for pack in packs.joined() where pack.id.history != heir {
            guard let slot = newest.firstIndex(where: { $0.history == pack.id.history }) else {
                newest.append(pack.id)
                continue
            }
            if newest[slot].precedes(pack.id) { newest[slot] = pack.id }
        }
        return newest.map { .claim($0) }
    }

    /// Finds all claims on the packs of `history`. It needs two requests for each history in the bucket.
    static func find(
        on history: HistoryID, _ requests: BackupRequests, after: String? = nil, found: [PackID] = [],
        giveUp: @escaping BackupRequests.GiveUp, then: @escaping ([PackID]) -> Void
    ) {
        requests.list("", after: after.map { ListPosition($0) }, giveUp: giveUp) { [unowned requests] page in
            let name = (page.objects.first { HistoryID(ofObject: $0.name) != nil } ?? page.objects.last)?.name
            guard let name else { return then(found) }
            let folderEnd = String(name.prefix { $0 != "/" }) + "/~"
            let next = name.utf8.lexicographicallyPrecedes(folderEnd.utf8) ? folderEnd : name
            guard let heir = HistoryID(ofObject: name), heir != history else {
                return find(on: history, requests, after: next, found: found, giveUp: giveUp, then: then)
            }
            requests.list(heir.claimsPrefix(on: history), giveUp: giveUp) { [unowned requests] page in
                var found = found
                for object in page.objects {
                    if case .claim(let id) = BackupObject(name: object.name, in: heir) { found.append(id) }
                }
                find(on: history, requests, after: next, found: found, giveUp: giveUp, then: then)
            }
        }
    }
}

extension WaitingStore {
    /// Claims the packs of `state` for the restored `cluster`. Returns the id of the claims, equal on all nodes.
    package func claimPacks(of state: Broker, for cluster: ClusterID) throws(ObjectStoreError) -> HistoryID {
        let id = HistoryID(cluster.high ^ cluster.low)
        for claim in PackClaims.needed(by: id, for: state.packsByPartition) {
            try put(claim.name(in: id), [BackupObject.placeholder])
        }
        return id
    }

    /// The packs of `state` that the store lacks, or has with a wrong size. It reads none of them.
    package func missingPacks(of state: Broker) throws -> [PackID] {
        let live = state.packsByPartition
        let listings = try PackSweep.histories(of: live).map { BackupListing($0, try list(prefix: $0.packsPrefix)) }
        return PackSweep.missing(of: live, in: listings)
    }
}

extension PackID {
    /// Whether a log has this pack before `other`. A later history continues the log indexes of the earlier ones.
    func precedes(_ other: PackID) -> Bool { (writer, counter) < (other.writer, other.counter) }
}
