// The one definition of who may campaign.

/// Reason why a member may not campaign.
package enum CampaignBlocker: Hashable, Sendable {
    case stopping
    /// The log records another data directory for this member's id, so its list of voters may be outdated.
    case replaced
    /// The member runs from an older copy of its data, and must learn the current term from these nodes. See
    /// `LogTrust.oldCopy`.
    case oldCopy(awaiting: [MemberID])
    /// The member has just started, and a voter has neither reported nor turned out to be down.
    case awaitingFirstReports
    /// The disk finishes no work, and another voter could lead.
    case diskStalled
    case receivingSnapshot
    /// The log cannot be read from this entry on, so the member could not send it to others.
    case damaged(from: LogIndex)
    /// The only snapshot was damaged. The member votes and acknowledges entries, but could not serve clients.
    case lacksState
    /// See `NodeConditions.hasDiverged`.
    case diverged
    /// This entry is known to be committed, and the log lacks it.
    case lacksCommit(LogIndex)
    case notVoter
}

/// Facts about this node that `Raft` cannot see itself.
package struct NodeConditions: Hashable, Sendable {
    /// True if the process is about to exit.
    package var isStopping = false
    /// True while the disk finishes no reads or no writes.
    package var isDiskStalled = false
    /// True if the log records another data directory for this node's id.
    package var isReplaced = false
    /// True if the node's state differs from the majority's, so that another voter should lead.
    package var hasDiverged = false
    /// True while the output `.oldCopy` may not be on disk yet.
    package var hasUnsavedRollback = false
    /// Followers whose appends are still queued for sending, so that a heartbeat would overtake them.
    package var backlogged: [MemberID] = []

    package init() {}
}

extension Raft {
    /// Reports the node's conditions. Call it before each `tick`, and when a change cannot wait for that.
    package mutating func observe(_ current: NodeConditions) { conditions = current }

    /// Reason why this member may not campaign; nil if it may.
    package var campaignBlocker: CampaignBlocker? {
        if let impairment { return impairment }
        if log.lastPosition < newestCommit { return .lacksCommit(newestCommit.index) }
        return isEligible ? nil : .notVoter
    }

    /// The reasons for `campaignBlocker` that a healthy follower never has. Its leader does not count on such a member.
    var impairment: CampaignBlocker? {
        if conditions.isStopping { return .stopping }
        if conditions.isReplaced { return .replaced }
        if trust == .oldCopy { return .oldCopy(awaiting: absentNodes(survey)) }
        if awaitsFirstReports { return .awaitingFirstReports }
        if conditions.isDiskStalled, !otherVoters.isEmpty { return .diskStalled }
        if receiving != nil { return .receivingSnapshot }
        if let damagedFrom { return .damaged(from: damagedFrom) }
        if lacksState { return .lacksState }
        if conditions.hasDiverged { return .diverged }
        if loadedState.index > log.last { return .lacksCommit(loadedState.index) }
        // A copy that has led alone may have a log that looks newer, although it lacks committed entries.
        for peer in reports.received where trust == .rolledBack {
            if let index = missingCommit(of: peer) { return .lacksCommit(index) }
        }
        return nil
    }

    /// Whether the membership lets this member campaign. It must be a voter, with three exceptions:
    ///
    /// - Any node may campaign if it `mayHaveLastCopy`, even one whose removal is committed. The voters may need its
    ///   vote, which it refuses to an older log. It hands over the leadership as soon as they have its entries.
    /// - A voter that the newest membership removes may campaign until its removal is committed. Perhaps no other voter
    ///   has a log that is new enough to win (thesis §4.2.2).
    /// - A learner may campaign after a candidate with an older log has asked for its vote. Its log may lack the entry
    ///   that made it a voter. This is safe, because it needs a majority of the voters that its own log names. Example:
    ///
    /// 1. Node 2 leads voters 1, 2 and 3. It promotes learner 4, but is cut off before anybody else has that entry.
    /// 2. Node 1 leads the next term. It reaches only node 4, and goes down permanently.
    /// 3. Node 2 now counts four voters, so it needs the vote of node 4. Node 4 refuses, because its own log is newer.
    /// 4. Node 3 needs the vote of node 2. Node 2 refuses, because its own log is longer. Only node 4 can win.
    private var isEligible: Bool {
        membership.voters.contains(id) || memberships.membership(at: applyCursors.committed).voters.contains(id)
            || (mayCampaignAsLearner && membership.learners.contains(id)) || mayHaveLastCopy
    }

    /// Whether no node leads, and a node that may have lost entries has an older log than this one.
    private var mayHaveLastCopy: Bool {
        !isLedElsewhere && survey.answers.contains { $0.report.trust != .intact && $0.report.last < log.lastPosition }
    }
}

extension CampaignBlocker: CustomStringConvertible {
    /// The reason as a clause about the node, for alarms.
    package var description: String {
        switch self {
        case .stopping: "it is shutting down"
        case .replaced: "the cluster knows its id with another data directory"
        case .oldCopy(let nodes):
            "its data may be an older copy, so it needs a response from "
                + (nodes.isEmpty ? "the other nodes" : nodes.nodeNames)
        case .awaitingFirstReports: "it has just started"
        case .diskStalled: "its disk is stalled"
        case .receivingSnapshot: "it is receiving a snapshot"
        case .damaged(let index): "its log is damaged at entry \(index)"
        case .lacksState: "its snapshot is damaged"
        case .diverged: "its state differs from that of the majority"
        case .lacksCommit(let index): "its log lacks the committed entry \(index)"
        case .notVoter: "it is not a voter"
        }
    }
}

extension [MemberID] {
    /// The ids as "node 1" or "nodes 1, 2".
    package var nodeNames: String { (count == 1 ? "node " : "nodes ") + map(String.init).joined(separator: ", ") }
}
