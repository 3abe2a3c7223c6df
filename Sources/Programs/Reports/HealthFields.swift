import HoldfastBytes

/// `/overview`: the health verdict, and the figures of the whole cluster.
package enum OverviewFields: SourcedFields {
    package static var health: Field<String> { Field() }
    package static var summary: Field<String> { Field() }
    package static var alarms: Field<[Report<AlarmFields>]> { Field() }
    package static var notices: Field<[Report<AlarmFields>]> { Field() }
    package static var cluster: Field<String> { Field() }
    package static var servedBy: Field<Int64> { Field() }
    package static var leader: Field<Int64?> { Field() }
    package static var leaderSince: Field<Int64?> { Field() }
    package static var nodes: Field<JSONValue> { Field() }
    package static var counts: Field<JSONValue> { Field() }
    package static var traffic: Field<Report<TrafficFields>> { Field() }
    package static var backup: Field<JSONValue> { Field() }
    package static var commits: Field<JSONValue> { Field() }
    package static var pending: Field<Report<PendingFields>?> { Field() }
    package static var shards: Field<[Report<ShardFields>]> { Field() }
}

/// One node's part of the overview.
package enum NodeOverviewFields {
    package static var source: Field<Report<SourceFields>> { Field() }
    package static var status: Field<Report<StatusFields>> { Field() }
    package static var since: Field<Int64> { Field() }
    package static var followers: Field<[Report<FollowerFields>]> { Field() }
    package static var counts: Field<JSONValue> { Field() }
    package static var traffic: Field<Report<TrafficFields>> { Field() }
    package static var commits: Field<JSONValue> { Field() }
    package static var backup: Field<JSONValue> { Field() }
    package static var pending: Field<Report<PendingFields>> { Field() }
    package static var admin: Field<String> { Field() }
    package static var adminTLS: Field<Bool> { Field() }
    package static var nodeAlarms: Field<[Report<AlarmFields>]> { Field() }
    package static var clusterAlarms: Field<[Report<AlarmFields>]> { Field() }
}

/// A condition that needs an operator.
package enum AlarmFields {
    package static var level: Field<String> { Field() }
    package static var code: Field<String> { Field() }
    package static var node: Field<Int64?> { Field() }
    package static var subject: Field<Report<SubjectFields>?> { Field() }
    package static var text: Field<String> { Field() }
    package static var advice: Field<String> { Field() }
}

/// The queue, exchange, group, topic or transaction that an alarm is about.
package enum SubjectFields {
    package static var kind: Field<String> { Field() }
    package static var name: Field<String> { Field() }
    package static var vhost: Field<String?> { Field() }
}

/// A recent alarm or election. Times are in milliseconds since 1970.
package enum EventFields {
    package static var time: Field<Int64> { Field() }
    package static var ended: Field<Int64?> { Field() }
    package static var code: Field<String> { Field() }
    package static var text: Field<String> { Field() }
    package static var subject: Field<Report<SubjectFields>?> { Field() }
}

/// A way in which the cluster can lose messages.
package enum FindingFields {
    package static var code: Field<String> { Field() }
    package static var place: Field<String> { Field() }
    package static var subject: Field<Report<SubjectFields>?> { Field() }
    package static var client: Field<String?> { Field() }
    package static var text: Field<String> { Field() }
    package static var fix: Field<String> { Field() }
    package static var lost: Field<Int64?> { Field() }
    package static var autoAcked: Field<Int64?> { Field() }
}

/// A group of findings.
package enum PlaceFields {
    package static var name: Field<String> { Field() }
    package static var unseen: Field<String> { Field() }
}

/// A limit and its usage, both in `unit`.
package enum LimitFields {
    package static var name: Field<String> { Field() }
    package static var contents: Field<String> { Field() }
    package static var scope: Field<String> { Field() }
    package static var unit: Field<String> { Field() }
    package static var limit: Field<Int64> { Field() }
    package static var used: Field<Int64> { Field() }
    package static var node: Field<Int64> { Field() }
    package static var largestOwners: Field<[Report<UsageFields>]> { Field() }
    package static var alarm: Field<Bool> { Field() }
}

/// One user's usage of a limit.
package enum UsageFields {
    package static var owner: Field<String> { Field() }
    package static var used: Field<Int64> { Field() }
    package static var quota: Field<Int64?> { Field() }
}

/// Messages and bytes since the nodes have started.
package enum TrafficFields {
    package static var messagesIn: Field<Int64> { Field() }
    package static var bytesIn: Field<Int64> { Field() }
    package static var messagesOut: Field<Int64> { Field() }
    package static var bytesOut: Field<Int64> { Field() }
    package static var nodes: Field<[Int64]> { Field() }
}

/// Samples of counters over time, from one node or from several `nodes`.
package enum SampleFields {
    package static var node: Field<Int64> { Field() }
    package static var samples: Field<[JSONValue]> { Field() }
    package static var nodes: Field<[Report<SampleFields>]> { Field() }
}
