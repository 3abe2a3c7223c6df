import HoldfastBytes

/// Fields that tell which node has served a read, and when. Times are in milliseconds since 1970.
package protocol SourcedFields {}

extension SourcedFields {
    package static var node: Field<Int64> { Field() }
    package static var term: Field<Int64> { Field() }
    package static var fromLeader: Field<Bool?> { Field() }
    package static var time: Field<Int64> { Field() }
}

/// A response of which only the source matters.
package enum SourceFields: SourcedFields {}

/// `/status`: the state of one node. Positions in the log are indexes of entries.
package enum StatusFields {
    package static var cluster: Field<String?> { Field() }
    package static var node: Field<Int64?> { Field() }
    package static var role: Field<String> { Field() }
    package static var term: Field<Int64> { Field() }
    package static var leader: Field<Int64?> { Field() }
    package static var ready: Field<Bool> { Field() }
    package static var rejoining: Field<Bool> { Field() }
    package static var version: Field<String> { Field() }
    package static var level: Field<Int64?> { Field() }
    package static var maxLevel: Field<Int64> { Field() }
    package static var oldCopy: Field<Bool> { Field() }
    package static var disk: Field<Report<DiskFields>?> { Field() }
    package static var intakeStopped: Field<Bool> { Field() }
    package static var first: Field<Int64> { Field() }
    package static var last: Field<Int64?> { Field() }
    package static var flushed: Field<Int64> { Field() }
    package static var commit: Field<Int64> { Field() }
    package static var applied: Field<Int64> { Field() }
    package static var possibleLoss: Field<String?> { Field() }
    package static var connections: Field<Int64> { Field() }
    package static var resident: Field<Int64> { Field() }
    package static var uptimeMilliseconds: Field<Int64> { Field() }
    package static var listeners: Field<JSONValue> { Field() }
    package static var links: Field<[Report<LinkFields>]> { Field() }
    package static var build: Field<String> { Field() }
    package static var snapshot: Field<Int64> { Field() }
    package static var lastTerm: Field<Int64?> { Field() }
    package static var voters: Field<[Int64]> { Field() }
    package static var learners: Field<[Int64]> { Field() }
    package static var configuration: Field<Int64> { Field() }
    package static var member: Field<Bool?> { Field() }
    package static var reachableVoters: Field<Int64?> { Field() }
    package static var followers: Field<[Report<FollowerFields>]> { Field() }
    package static var topics: Field<[Report<TopicStatusFields>]> { Field() }
    package static var topicCount: Field<Int64> { Field() }
    package static var groups: Field<[Report<GroupStatusFields>]> { Field() }
    package static var groupCount: Field<Int64> { Field() }
    package static var queues: Field<Report<QueueTotalFields>?> { Field() }
    package static var pending: Field<Report<PendingFields>?> { Field() }
    package static var spool: Field<Report<SpoolFields>?> { Field() }
    package static var continuousBackup: Field<Report<ContinuousBackupFields>?> { Field() }
    package static var shards: Field<[Report<ShardFields>]> { Field() }
    /// The whole response to `/status?all=true`.
    package static var members: Field<[Report<MemberStatusFields>]?> { Field() }
    /// Whether the command line has got this report through another node.
    package static var relayed: Field<Bool> { Field() }
}

/// A member's status, as another node relays it.
package enum MemberStatusFields {
    package static var id: Field<Int64> { Field() }
    package static var connected: Field<Bool> { Field() }
    package static var status: Field<Report<StatusFields>?> { Field() }
}

/// Space on a node's data disk, in bytes.
package enum DiskFields {
    package static var free: Field<Int64> { Field() }
    package static var total: Field<Int64> { Field() }
    package static var minimum: Field<Int64> { Field() }
    package static var low: Field<Bool> { Field() }
    package static var missing: Field<Int64> { Field() }
}

/// A node's link to a peer.
package enum LinkFields {
    package static var node: Field<Int64> { Field() }
    package static var reachable: Field<Bool> { Field() }
    package static var cut: Field<Bool> { Field() }
    /// Whether the peer is running without its data.
    package static var empty: Field<Bool> { Field() }
}

/// A member as the leader sees it.
package enum FollowerFields {
    package static var node: Field<Int64> { Field() }
    package static var matched: Field<Int64?> { Field() }
    package static var lag: Field<Int64> { Field() }
    package static var connected: Field<Bool> { Field() }
    package static var answers: Field<Bool> { Field() }
    package static var inSync: Field<Bool?> { Field() }
    package static var lagMilliseconds: Field<Int64> { Field() }
    package static var copy: Field<Report<CopyFields>?> { Field() }
}

/// Progress of a node that catches up: in bytes for a snapshot, and in entries for the log.
package enum CopyFields {
    package static var source: Field<String> { Field() }
    package static var done: Field<Int64> { Field() }
    package static var total: Field<Int64> { Field() }
}

/// A topic in `/status`.
package enum TopicStatusFields {
    package static var name: Field<String> { Field() }
    package static var partitions: Field<Int64> { Field(isCount: true) }
    package static var records: Field<Int64> { Field(isCount: true) }
    package static var bytes: Field<Int64> { Field(isCount: true) }
    package static var copies: Field<Int64> { Field() }
    package static var leaderAcks: Field<Bool> { Field() }
    package static var flush: Field<String> { Field() }
}

/// Numbers of the delayed and half messages.
package enum PendingFields {
    package static var delayed: Field<Int64> { Field() }
    package static var open: Field<Int64> { Field() }
    package static var parked: Field<Int64> { Field() }
    package static var oldestOpen: Field<Int64?> { Field() }
}

/// State of the backup in the bucket.
package enum ContinuousBackupFields {
    package static var bucket: Field<String?> { Field() }
    package static var timeline: Field<String?> { Field() }
    package static var mark: Field<Int64?> { Field() }
    package static var ageSeconds: Field<Int64?> { Field() }
    package static var baseBackups: Field<Int64> { Field() }
    package static var restorableFromMs: Field<Int64?> { Field() }
    package static var error: Field<String?> { Field() }
    package static var verifiedSecondsAgo: Field<Int64?> { Field() }
}

/// One shard, as a node sees it.
package enum ShardFields {
    package static var shard: Field<Int64> { Field() }
    package static var own: Field<Bool> { Field() }
    package static var state: Field<String> { Field() }
    package static var cluster: Field<String?> { Field() }
    package static var term: Field<Int64?> { Field() }
    package static var leader: Field<Int64?> { Field() }
    package static var nodes: Field<Int64?> { Field() }
    package static var working: Field<Int64?> { Field() }
    package static var topics: Field<Int64?> { Field(isCount: true) }
    package static var admin: Field<[String]> { Field() }
    package static var error: Field<String?> { Field() }
}

/// `/ports`: a node's cluster and ports.
package enum PortListFields {
    package static var cluster: Field<String?> { Field() }
    package static var ports: Field<[Report<PortFields>]> { Field() }
    /// Reason why the Kafka and AMQP ports refuse connections; absent while they are open.
    package static var outage: Field<String?> { Field() }
}

/// A port for the command line.
package enum PortFields {
    package static var `protocol`: Field<String> { Field() }
    package static var port: Field<Int64> { Field() }
    package static var advertised: Field<String?> { Field() }
    package static var tls: Field<Bool> { Field() }
    package static var authentication: Field<Bool> { Field() }
}
