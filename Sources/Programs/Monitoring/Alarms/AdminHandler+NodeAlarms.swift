import HoldfastBroker
import HoldfastBytes
import HoldfastConfiguration
import HoldfastListeners
import HoldfastLogStore
import HoldfastNode
import HoldfastPorts
import HoldfastQueues
import HoldfastRaft
import HoldfastReports
import HoldfastSystemIO

/// Alarms about nodes, their disks and their copies of the log.
extension AdminHandler {
    /// Lag below which a follower that is not in sync raises no alarm. Each restart and election causes such a moment.
    private static var briefLag: Duration { .seconds(1) }

    var diskAlarms: [Alarm] {
        var alarms = replica.diskProblems.map { Alarm($0, on: localID) }
        if let disk = node.status.diskSpace, disk.isLow {
            alarms.append(
                .diskLow(on: localID, free: Int(clamping: disk.space.free), minimum: Int(replica.diskSpace.watermark)))
        }
        if !replica.log.damagedRanges.isEmpty {
            alarms.append(
                Alarm(
                    code: .damaged, node: localID, text: "Node \(localID) has damaged log entries.",
                    advice: "It is fetching copies from the other nodes. Check its disk."))
        }
        return alarms
    }

    var discardAlarms: [Alarm] {
        context.alarms.discards.recent(on: localID, within: context.configuration.lossAlarmTime, now: context.loop.now)
            .map(\.alarm)
    }

    var duplicateAlarms: [Alarm] {
        context.peers.links.secondProcesses.map { id, host in
            Alarm(
                code: .duplicateNode, node: localID,
                text: "Node \(localID) is refusing a second process that is running as node \(id), at \(host).",
                advice: "Stop the copy, or correct its node-id and peers.")
        }
    }

    var readinessAlarms: [Alarm] {
        if replica.raft.isLeftOut { return [.leftOut(localID)] }
        // The alarm about the state has the right advice.
        if replica.hasDiverged { return [] }
        if let loss = replica.raft.possibleLoss {
            let text = "Node \(localID) is waiting: \(loss)."
            return [Alarm(code: .possibleLoss, node: localID, text: text, advice: loss.advice)]
        }
        let blocker = replica.raft.campaignBlocker
        if case .oldCopy(let awaited)? = blocker, !awaited.isEmpty {
            let removal = " If one is lost for good, remove it with 'holdfast cluster remove'."
            return [
                Alarm(
                    code: .rejoining, node: localID,
                    text: "Node \(localID) cannot rejoin yet: \(CampaignBlocker.oldCopy(awaiting: awaited)).",
                    advice: "Start the missing nodes, or check the network."
                        + (replica.raft.isLedElsewhere ? removal : ""))
            ]
        }
        // Only a node without a leader has a reason to campaign.
        let candidacy = blocker.flatMap { replica.leaderID == nil ? " It cannot become leader: \($0)." : nil } ?? ""
        if node.status.isRejoining {
            let text = "Node \(localID) may have lost entries and is fetching them again." + candidacy
            let advice = "Keep all other nodes running until it has caught up."
            return [Alarm(code: .rejoining, node: localID, text: text, advice: advice)]
        }
        guard context.alarms.isUnreadyForLong else { return [] }
        let text = "Node \(localID) is not ready: \(context.startup?.obstacle ?? "it has not caught up")." + candidacy
        let advice = "Do not stop any other node. If 'holdfast status' shows no progress, read the node's log."
        return [Alarm(code: .notReady, node: localID, text: text, advice: advice)]
    }

    var spoolAlarms: [Alarm] {
        guard let spool = context.spool?.report else { return [] }
        var alarms: [Alarm] = []
        if spool.full {
            alarms.append(
                Alarm(
                    code: .spoolFull, level: .red, text: "This spool is full, so producers are being refused.",
                    advice: "Bring the cluster back, or raise --max-bytes."))
        }
        let backlog = "\((spool.backlog?.records ?? 0).grouped) records are waiting on this machine's disk."
        for problem in spool.problems {
            alarms.append(
                Alarm(code: .spoolWaits, text: "This spool cannot deliver. \(backlog)", advice: problem))
        }
        if case let count = spool.refused.records, count > 0 {
            let topic = spool.refused.topic
            alarms.append(
                Alarm(
                    code: .spoolRefused, text: "The cluster has refused \(count.grouped) records of this spool.",
                    advice: "Read them in the topic \(topic). Then delete that topic, which discards their only copy."))
        }
        return alarms
    }

    var intakeAlarms: [Alarm] {
        guard node.status.areWritesBlocked, context.spool == nil else { return [] }
        return [.intakeStopped(missingBytes: Int(clamping: replica.diskSpace.missingBytes))]
    }

    var followerAlarms: [Alarm] {
        node.status.followers.compactMap { follower -> Alarm? in
            let lag = Duration.milliseconds(follower.lagMilliseconds)
            guard follower.answers, !follower.isInSync, lag >= Self.briefLag else { return nil }
            return Alarm(
                code: .behind, node: follower.node,
                text: "Node \(follower.node) is \(lag.readable) behind the leader.",
                advice: "After a restart, wait, and do not stop any other node. "
                    + "If the lag grows, check its disk and its network.")
        }
    }

    /// Alarms about topics and queues that need a copy on a voter that is down or behind.
    var copyAlarms: [Alarm] {
        guard replica.isLeader else { return [] }
        let status = node.status
        let voters = replica.membership.configuredVoterCount
        let lagging = status.followers.count {
            $0.answers && status.voters.contains($0.node) && .milliseconds($0.lagMilliseconds) >= Alarm.maximumWriteWait
        }
        let reachableVoters = replica.membership.activeVoterCount
        let storing = reachableVoters - lagging - (replica.areDiskWritesStalled ? 1 : 0)
        guard storing < voters else { return [] }
        let cause = reachableVoters < voters ? "too few nodes are reachable" : "too few nodes are keeping up"
        let remedy = reachableVoters < voters ? "Start the missing nodes" : "Check the disks and the network"
        let risk = "so that fewer disks protect new messages from loss."
        let isUnmet = { [replica] in replica.membership.copiesBeyondMajority($0) > storing }
        var alarms: [Alarm] = []
        let count = broker.topicCount(whereMinimumCopies: isUnmet)
        if count > 0 {
            let topics = count == 1 ? "1 topic is refusing" : "\(count.grouped) topics are refusing"
            alarms.append(
                Alarm(
                    code: .tooFewCopies, level: .red, text: "\(topics) acks=all, because \(cause).",
                    advice: "\(remedy), or lower min.insync.replicas of these topics, \(risk)"))
        }
        if let queues = blockedQueues(isUnmet: isUnmet) {
            alarms.append(
                Alarm(
                    code: .tooFewCopies, level: .red,
                    text: "\(queues) are refusing confirmed publishes, because \(cause).",
                    advice: "\(remedy), or lower that setting, \(risk)"))
        }
        if alarms.isEmpty, isUnmet(broker.configs.minimumInsyncReplicas) {
            alarms.append(
                Alarm(
                    code: .tooFewCopies, text: "New topics and queues would refuse writes, because \(cause).",
                    advice: "\(remedy), or lower the cluster's min.insync.replicas, \(risk)"))
        }
        return alarms
    }

    /// Describes the queues whose minimum of copies is not met; nil if there are none.
    private func blockedQueues(isUnmet: (Int) -> Bool) -> String? {
        guard broker.queueCount > 0, let queues = replica.leader?.queues else { return nil }
        if case let minimum = broker.configs.minimumInsyncReplicas, isUnmet(minimum) {
            return "Queues with the cluster's min.insync.replicas of \(minimum)"
        }
        guard let policy = queues.policy(whereMinimumCopies: isUnmet), let minimum = policy.minimumCopies else {
            return nil
        }
        return "Queues with min-insync-replicas \(minimum) from the policy '\(policy.name.escaped)'"
    }
}

extension PossibleLoss {
    package var advice: String {
        let remedy =
            needsRecovery
            ? "stop all nodes, and run 'holdfast recover --give-up-damaged' on the one with the longest log."
            : "run 'holdfast cluster accept-loss'."
        if absent.isEmpty { return "To continue without the lost records, " + remedy }
        if absent == excluded {
            return "That cannot be undone, but 'holdfast recover --salvage' reads their logs. "
                + "To continue, at the risk of losing acknowledged messages, " + remedy
        }
        let outsiders = absent.filter { !leftOut.contains($0) }
        let removal = outsiders.isEmpty ? "" : "If you have removed \(outsiders.nodeNames), correct the setting peers. "
        return removal + "Start the missing nodes with their data. "
            + "Only if that is gone for good, and at the risk of losing acknowledged messages, " + remedy
    }
}

extension Alarm {
    /// Alarm about a node that was missing when an operator accepted a loss.
    static func leftOut(_ node: NodeID) -> Alarm {
        Alarm(
            code: .leftOut, node: node, text: "Node \(node) was left out when a possible loss was accepted.",
            advice: "Its log is unchanged, and may have the lost records: 'holdfast recover --salvage' copies them. "
                + NodeError.replacementAdvice(for: node))
    }

    package static func diskLow(on node: NodeID, free: Int, minimum: Int) -> Alarm {
        Alarm(
            code: .diskLow, node: node, text: "Node \(node) is low on disk space.",
            advice: "Free \(max(minimum &+ minimum / 4 &- free, 1).grouped) bytes on its data disk. "
                + "Deleting files in its data directory loses messages.")
    }

    package static func intakeStopped(missingBytes: Int) -> Alarm {
        let stall = " The cluster needs at least \(missingBytes.grouped) more free bytes to free space by itself."
        return Alarm(
            code: .intakeStopped, level: .red,
            text: "Messages are being refused because disks are low on space." + (missingBytes > 0 ? stall : ""),
            advice: "Enlarge the disks, or shorten the retention of large topics, which discards unread records, too. "
                + "If a topic is keeping old records for a group, the alarm group-holds-records names both.")
    }

    /// Alarm about a clock that differs from the majority by `error`; empty if that is tolerable.
    static func ofClock(of node: NodeID, error: Duration) -> [Alarm] {
        guard let size = intolerableSize(error) else { return [] }
        let text = "The clock of node \(node) differs from the majority by \(size.readable)."
        let advice = "Synchronise the clock of its machine. The cluster uses the time of the majority."
        return [Alarm(code: .clock, node: node, text: text, advice: advice)]
    }

    /// Alarm about a cluster time that is known only within `uncertainty`; empty if that is tolerable.
    static func ofClocks(uncertainty: Duration) -> [Alarm] {
        guard let size = intolerableSize(uncertainty) else { return [] }
        let text = "The clocks differ by \(size.readable), and no majority agrees. Retention and delays may be late."
        let advice = "Synchronise the clocks of all machines, and start the missing nodes."
        return [Alarm(code: .clocksDisagree, text: text, advice: advice)]
    }

    private static func intolerableSize(_ difference: Duration) -> Duration? {
        let size = max(difference, .zero - difference)
        return size >= ClusterClock.tolerance ? size : nil
    }

    /// Alarm about a data directory that may lose what the node has synced.
    static func volatileData(on node: NodeID, _ storage: VolatileStorage) -> Alarm {
        let problem =
            switch storage {
            case .memory: "is in memory, so a restart of the machine deletes it"
            case .overlay: "is on an overlay file system, so it will be deleted with its container"
            case .noBarriers: "is mounted without write barriers, so a power failure can lose synced data"
            }
        let remedy = storage == .noBarriers ? "Mount it with barriers." : "Move it to a volume on a disk."
        return Alarm(
            code: .volatileData, node: node, text: "The data directory of node \(node) \(problem).",
            advice: remedy + " If losing the data is acceptable, set allow-volatile-data.")
    }
}
