import HoldfastLogStore
import HoldfastRaft

/// State of the exchange of boot epochs with the connected peers.
struct BootEpochExchange {
    /// Boot epochs that are durable here. Only these are sent: after a crash, a peer must not know a newer one.
    var durable: BootEpochs
    /// Whether this node takes a new boot epoch as soon as it knows a leader.
    var isRenewalDue = false
    /// Newest report of each connected peer.
    var received: [MemberID: BootEpochReport] = [:]

    /// The peer misses entries from now on. A new boot epoch lets this node detect any earlier copy of the peer's data.
    mutating func onDisconnected(_ peer: MemberID) {
        if received.removeValue(forKey: peer) != nil { isRenewalDue = true }
    }

    /// Term in which an old copy may rejoin; nil until enough voters have reported. The node may have helped any
    /// majority to elect a leader, so one other member of each majority must report. Other old copies count only if all
    /// voters have reported. The newest log names the voters, because the copy's own list may be out of date.
    static func currentTerm(by reports: [MemberID: BootEpochReport]) -> Term? {
        let newest = reports.sorted { $0.key < $1.key }.map(\.value).max {
            ($0.last.term, $0.last.index) < ($1.last.term, $1.last.index)
        }
        guard let voters = newest?.membership.voters, !voters.isEmpty else { return nil }
        let upToDate = voters.count { reports[$0]?.isOldCopy == false }
        guard upToDate > voters.count - Quorum.size(voters: voters.count) || voters.allSatisfy({ reports[$0] != nil })
        else { return nil }
        return reports.values.map(\.term).max()
    }
}
