import HoldfastBytes

/// A topic. Rows of `/topics` lack the fields from `total` on.
package enum TopicFields {
    package static var name: Field<String> { Field() }
    package static var id: Field<String?> { Field() }
    package static var records: Field<Int64> { Field() }
    package static var bytes: Field<Int64> { Field() }
    package static var remoteBytes: Field<Int64?> { Field() }
    package static var copies: Field<Int64> { Field() }
    package static var compacted: Field<Bool> { Field() }
    package static var shards: Field<[Int64]> { Field() }
    package static var retentionMilliseconds: Field<Int64> { Field() }
    package static var `internal`: Field<Bool> { Field() }
    /// Their number in a row, and one page of them in a description.
    package static var partitions: Field<JSONValue> { Field() }
    package static var traffic: Field<Report<TrafficFields>> { Field() }
    package static var total: Field<Int64> { Field() }
    package static var dedup: Field<Report<DedupFields>?> { Field() }
    package static var settings: Field<JSONValue> { Field() }
    package static var allSettings: Field<[Report<SettingFields>]> { Field() }
    package static var transactions: Field<[Report<TransactionFields>]> { Field() }
    package static var hasLocalLimit: Field<Bool> { Field() }
    package static var heldBy: Field<Report<HolderFields>?> { Field() }
}

/// The group for which a topic keeps the most records.
package enum HolderFields {
    package static var group: Field<String?> { Field() }
    package static var unread: Field<Int64> { Field() }
    package static var beyondRetention: Field<Int64> { Field() }
}

/// A deduplication window.
package enum DedupFields {
    package static var windowMilliseconds: Field<Int64> { Field() }
    package static var ids: Field<Int64> { Field() }
    package static var bytes: Field<Int64> { Field() }
    package static var duplicates: Field<Int64> { Field() }
    package static var shortened: Field<Bool> { Field() }
}

/// An open Kafka transaction.
package enum TransactionFields {
    package static var name: Field<String> { Field() }
    package static var number: Field<Int64> { Field() }
    package static var owner: Field<String> { Field() }
    package static var producerId: Field<Int64> { Field() }
    package static var ageMilliseconds: Field<Int64> { Field() }
    package static var timeoutMilliseconds: Field<Int64> { Field() }
    package static var partitions: Field<Int64> { Field() }
    package static var topics: Field<[String]> { Field() }
    package static var groups: Field<[String]> { Field() }
}
