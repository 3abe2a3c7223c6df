import HoldfastBytes

/// Fields of every report about a group.
package protocol GroupSummaryFields {}

extension GroupSummaryFields {
    package static var name: Field<String> { Field() }
    package static var lag: Field<Int64?> { Field(isCount: true) }
    /// Absent, like the next two fields, if the group's protocol has no retries.
    package static var retries: Field<Int64?> { Field(isCount: true) }
    package static var deadLetters: Field<Int64?> { Field(isCount: true) }
    package static var deadLetterTopic: Field<String?> { Field() }
}

/// A group in `/status`.
package enum GroupStatusFields: GroupSummaryFields {
    package static var generation: Field<Int64> { Field() }
    package static var members: Field<Int64> { Field(isCount: true) }
    package static var partitions: Field<Int64> { Field(isCount: true) }
}

/// Fields of a group in both its row and its description.
package protocol GroupStateFields: GroupSummaryFields {}

extension GroupStateFields {
    package static var state: Field<String?> { Field() }
    package static var `protocol`: Field<String> { Field() }
    package static var committed: Field<Int64> { Field() }
    package static var end: Field<Int64> { Field() }
    package static var lagMilliseconds: Field<Int64?> { Field() }
    package static var shared: Field<Report<SubscriptionFields>?> { Field() }
    package static var counts: Field<Report<MessageCountFields>?> { Field() }
}

/// A row of `/groups`.
package enum GroupRowFields: GroupStateFields {
    package static var members: Field<Int64> { Field(isCount: true) }
    package static var partitions: Field<Int64> { Field(isCount: true) }
    package static var topics: Field<[String]> { Field() }
}

/// `/group`: a group with one page of its partitions.
package enum GroupFields: GroupStateFields, SourcedFields {
    package static var assignor: Field<String> { Field() }
    package static var settings: Field<JSONValue> { Field() }
    package static var allSettings: Field<[Report<SettingFields>]> { Field() }
    package static var members: Field<[Report<GroupMemberFields>]> { Field() }
    package static var total: Field<Int64> { Field() }
    package static var progress: Field<[Report<GroupPartitionFields>]> { Field() }
}

/// A consumer in a group.
package enum GroupMemberFields {
    package static var instance: Field<String?> { Field() }
    package static var client: Field<String> { Field() }
    package static var host: Field<String> { Field() }
    package static var mode: Field<String?> { Field() }
    package static var subscriptions: Field<[Report<FilterFields>]?> { Field() }
    package static var id: Field<String> { Field() }
    package static var partitions: Field<[Report<GroupPartitionFields>]> { Field() }
}

/// A member's filter for a topic.
package enum FilterFields {
    package static var topic: Field<String> { Field() }
    package static var filter: Field<String> { Field() }
}

/// A group's progress in one partition.
package enum GroupPartitionFields {
    package static var topic: Field<String> { Field() }
    package static var partition: Field<Int64> { Field() }
    package static var committed: Field<Int64?> { Field() }
    package static var end: Field<Int64> { Field() }
    package static var lag: Field<Int64?> { Field(isCount: true) }
    package static var lagMilliseconds: Field<Int64?> { Field() }
    package static var committedAt: Field<Int64?> { Field() }
    package static var shared: Field<Report<SubscriptionFields>?> { Field() }
    package static var member: Field<String?> { Field() }
    package static var lockedBy: Field<String?> { Field() }
}

/// Messages of a group whose members share partitions.
package enum SubscriptionFields {
    package static var backlog: Field<Int64> { Field(isCount: true) }
    package static var inFlight: Field<Int64> { Field(isCount: true) }
    package static var retrying: Field<Int64> { Field(isCount: true) }
    package static var deadPending: Field<Int64> { Field(isCount: true) }
    package static var filtered: Field<Int64> { Field(isCount: true) }
    package static var deleted: Field<Int64> { Field(isCount: true) }
    package static var atLimit: Field<Bool> { Field() }
    package static var deadLetterProblem: Field<String?> { Field() }
}

/// A setting of a group or a topic.
package enum SettingFields {
    package static var name: Field<String> { Field() }
    package static var value: Field<String> { Field() }
    package static var `default`: Field<String> { Field() }
    package static var help: Field<String> { Field() }
}

/// The message counts of a queue or a group, and the server's verdict on them.
package enum MessageCountFields {
    package static var state: Field<String> { Field() }
    package static var text: Field<String> { Field() }
    package static var level: Field<String> { Field() }
    package static var late: Field<Bool> { Field() }
    package static var blocker: Field<Report<BlockerFields>?> { Field() }
    package static var stored: Field<Int64> { Field(isCount: true) }
    package static var done: Field<Int64> { Field(isCount: true) }
    package static var backlog: Field<Int64> { Field(isCount: true) }
    package static var inFlight: Field<Int64> { Field(isCount: true) }
    package static var retrying: Field<Int64> { Field(isCount: true) }
    package static var deadPending: Field<Int64> { Field(isCount: true) }
    package static var pending: Field<Int64> { Field(isCount: true) }
    package static var dead: Field<Int64> { Field(isCount: true) }
    package static var dropped: Field<Int64> { Field(isCount: true) }
    package static var missed: Field<Int64> { Field(isCount: true) }
    package static var skipped: Field<Int64> { Field(isCount: true) }
    package static var unverified: Field<Int64> { Field(isCount: true) }
    package static var autoAcked: Field<Int64> { Field(isCount: true) }
    package static var refused: Field<Int64> { Field(isCount: true) }
    package static var drops: Field<JSONValue> { Field() }
}

/// The reason why messages are not delivered.
package enum BlockerFields {
    package static var kind: Field<String> { Field() }
    package static var text: Field<String> { Field() }
    package static var transaction: Field<String?> { Field() }
}
