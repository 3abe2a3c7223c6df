import HoldfastBroker
import HoldfastBytes
import HoldfastNode
import HoldfastPorts

/// A *claim* protects the remote segments that a timeline has inherited from the sweeps of the cluster that has written
/// them. That cluster may still run: as the original of a restore, or as a clone.
///
/// A claim names the newest inherited segment, and covers all earlier ones of that timeline. It is an object of the
/// heir's timeline, so `holdfast backup prune` ends it.
///
/// A restored cluster has no timeline until it runs. So `holdfast restore` stores the same claims below an id of their
/// own. No cluster deletes them, because two restores may share that id.
enum RemoteSegmentClaims {
    /// The claims that `heir` needs for `segments`, one for each other timeline.
    static func needed(by heir: TimelineID, for segments: [[RemoteSegment]]) -> [BackupObject] {
        var newest: [RemoteSegmentID] = []
        for segment in segments.joined() where segment.id.timeline != heir {
            guard let slot = newest.firstIndex(where: { $0.timeline == segment.id.timeline }) else {
                newest.append(segment.id)
                continue
            }
            if newest[slot].precedes(segment.id) { newest[slot] = segment.id }
        }
        return newest.map { .claim($0) }
    }

    /// Finds all claims on the remote segments of `timeline`. It needs two requests for each timeline in the bucket.
    static func find(
        on timeline: TimelineID, _ requests: BackupRequests, after: String? = nil, found: [RemoteSegmentID] = [],
        giveUp: @escaping BackupRequests.GiveUp, then: @escaping ([RemoteSegmentID]) -> Void
    ) {
        requests.list("", after: after.map { ListPosition($0) }, giveUp: giveUp) { [unowned requests] page in
            let name = (page.objects.first { TimelineID(ofObject: $0.name) != nil } ?? page.objects.last)?.name
            guard let name else { return then(found) }
            let folderEnd = String(name.prefix { $0 != "/" }) + "/~"
            let next = name.utf8.lexicographicallyPrecedes(folderEnd.utf8) ? folderEnd : name
            guard let heir = TimelineID(ofObject: name), heir != timeline else {
                return find(on: timeline, requests, after: next, found: found, giveUp: giveUp, then: then)
            }
            requests.list(heir.claimsPrefix(on: timeline), giveUp: giveUp) { [unowned requests] page in
                var found = found
                for object in page.objects {
                    if case .claim(let id) = BackupObject(name: object.name, in: heir) { found.append(id) }
                }
                find(on: timeline, requests, after: next, found: found, giveUp: giveUp, then: then)
            }
        }
    }
}

extension BlockingStore {
    /// Claims the remote segments of `state` for the restored `cluster`. Returns the id of the claims, equal on all
    /// nodes.
    package func claimRemoteSegments(of state: Broker, for cluster: ClusterID) throws(ObjectStoreError) -> TimelineID {
        let id = TimelineID(cluster.high ^ cluster.low)
        for claim in RemoteSegmentClaims.needed(by: id, for: state.remoteSegmentsByPartition) {
            try put(claim.name(in: id), [BackupObject.placeholder])
        }
        return id
    }

    /// The remote segments of `state` that the store lacks, or has with a wrong size. It reads none of them.
    package func missingRemoteSegments(of state: Broker) throws -> [RemoteSegmentID] {
        let live = state.remoteSegmentsByPartition
        let listings = try RemoteSegmentSweep.timelines(of: live).map {
            BackupListing($0, try list(prefix: $0.remoteSegmentsPrefix))
        }
        return RemoteSegmentSweep.missing(of: live, in: listings)
    }
}

extension RemoteSegmentID {
    /// Whether a log has this remote segment before `other`. A later timeline continues the log indexes of the earlier
    /// ones.
    func precedes(_ other: RemoteSegmentID) -> Bool { (writer, counter) < (other.writer, other.counter) }
}
