/// The latest report from each other node, member or not. Times are in ticks since this member started.
struct PeerReports: Hashable, Sendable {
    struct Received: Hashable, Sendable {
        let id: MemberID
        let report: LogReport
        let evidence: ReportEvidence
        let time: Int

        /// Whether the sender runs from an old copy, whether it knows that or not.
        var isOldCopy: Bool { report.trust == .oldCopy || evidence.hasForgottenStart }
    }

    struct EmptyPeer: Hashable, Sendable {
        let id: MemberID
        let time: Int
    }

    /// Newest report of each connected peer, ascending by id.
    private(set) var received: [Received] = []
    /// Peers that ran with an empty data directory when they were last heard.
    private(set) var empty: [EmptyPeer] = []
    /// Peers that have answered since the start, or whose machines have refused a connection.
    private(set) var probed: [MemberID] = []

    func number(of peer: MemberID) -> Int? { received.indices.first { received[$0].id == peer } }
    subscript(peer: MemberID) -> Received? { number(of: peer).map { received[$0] } }

    mutating func record(_ newest: Received) {
        remove(newest.id)
        received.insert(newest, at: received.firstIndex { $0.id > newest.id } ?? received.endIndex)
        empty.removeAll { $0.id == newest.id }
    }

    mutating func remove(_ peer: MemberID) { received.removeAll { $0.id == peer } }

    mutating func recordEmpty(_ peer: MemberID, at time: Int) {
        empty.removeAll { $0.id == peer }
        empty.append(EmptyPeer(id: peer, time: time))
    }

    mutating func recordProbed(_ peer: MemberID) { if !probed.contains(peer) { probed.append(peer) } }
}
