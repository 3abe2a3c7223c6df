/// State of a spool.
package enum SpoolFields {
    package static var cluster: Field<String?> { Field() }
    package static var reachable: Field<Bool> { Field() }
    package static var delivering: Field<Bool> { Field() }
    package static var problems: Field<[String]> { Field() }
    package static var acknowledgedBy: Field<String> { Field() }
    package static var through: Field<Bool> { Field() }
    /// Null while the spool is starting.
    package static var backlog: Field<Report<SpoolBacklogFields>?> { Field() }
    package static var refused: Field<Report<SpoolRefusalFields>> { Field() }
    package static var names: Field<[String]> { Field() }
    package static var listen: Field<String> { Field() }
    package static var deliveredRecords: Field<Int64> { Field() }
    package static var recordsPerSecond: Field<Int64> { Field() }
    package static var secondsUntilEmpty: Field<Int64?> { Field() }
    package static var logBytes: Field<Int64> { Field() }
    package static var maxBytes: Field<Int64> { Field() }
    package static var full: Field<Bool> { Field() }
}

/// Records that a spool has not delivered yet.
package enum SpoolBacklogFields {
    package static var records: Field<Int64> { Field() }
    package static var bytes: Field<Int64> { Field() }
    package static var oldestMs: Field<Int64> { Field() }
}

/// Records of a spool that the cluster has refused.
package enum SpoolRefusalFields {
    package static var records: Field<Int64> { Field() }
    package static var topic: Field<String> { Field() }
    package static var lastReason: Field<String?> { Field() }
}
