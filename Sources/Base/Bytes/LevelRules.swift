/// Behaviour that differs between cluster levels. Other code asks for a rule by its name, and never compares levels.
package struct LevelRules: Sendable {
    fileprivate let level: ClusterLevel

    /// Whether clients are served. Otherwise the leader first raises the level.
    package var servesClients: Bool { level >= .first }
    /// Whether a share group remains after its last subscription.
    package var keepsEmptyShareGroups: Bool { level >= .first }
    /// Whether a changed `max-age` of a policy counts as a removal only if it is shorter.
    package var comparesMaximumAges: Bool { level >= .first }
    /// Whether the deny rules that level 1 stored without effect have been converted.
    package var hasRepairedDenials: Bool { level >= .second }
    /// Whether the secrets of access keys are stored under a seal.
    package var sealsSecrets: Bool { level >= .second }
    /// Whether each sync of the log also records its last entry in the segment (`TailMark`).
    package var marksTail: Bool { level >= .second }
    /// Whether the log records the times in which the cluster did not run.
    package var recordsDowntime: Bool { level >= .second }
    /// Whether a retention that nobody has set spares dead letters, and records that a group has not read.
    package var sparesUnread: Bool { level >= .second }
    /// Whether a group chooses its start only once: its start is logged, and its offsets outlast idle times and
    /// retention. A new share group then reads a young topic from its beginning.
    package var keepsGroupPositions: Bool { level >= .second }
    /// Whether no reader gets the records of a spool's open or aborted transaction.
    package var hidesUndelivered: Bool { level >= .second }
    /// Whether a queue remembers that it has got the messages of a backup.
    package var remembersRestores: Bool { level >= .second }
    /// Whether queues keep the messages that have no other place to go (`SpareMessages`).
    package var keepsSpareMessages: Bool { level >= .second }
    /// Whether a partition remembers which of its records are imported (`ImportState`).
    package var remembersImports: Bool { level >= .second }
    /// Whether a session with the queues enters the log only with its first operation that needs it there.
    package var storesSessionsLate: Bool { level >= .second }
}

extension ClusterLevel {
    package var rules: LevelRules { LevelRules(level: self) }

    /// Benefits of raising a cluster from this level to `target`, as phrases for operators.
    package func gains(at target: ClusterLevel) -> [String] {
        let all: [(level: ClusterLevel, gain: String)] = [
            (.second, "ACLs for subnets"), (.second, "sealed RocketMQ secrets"), (.second, "revoked web sessions"),
            (.second, "detection of damage to the newest entries"),
            (.second, "defaults that keep unread records and the positions of groups"),
            (.second, "keeping of rejected and unroutable messages"), (.second, "verified imports from Kafka"),
        ]
        return all.filter { self < $0.level && $0.level <= target }.map(\.gain)
    }
}
