import HoldfastBytes
import HoldfastReports

/// A node's response to `ManagementAPI.ask`. It has only the fields for its question. Rows are in RabbitMQ's form.
enum ManagementPeerFields {
    static var index: Field<Int64> { Field() }
    static var rows: Field<[JSONValue]> { Field() }
    static var keys: Field<[JSONValue]> { Field() }
    static var cut: Field<Bool> { Field() }
    static var hidden: Field<Bool> { Field() }
    static var row: Field<JSONValue> { Field() }
    static var raft: Field<JSONValue> { Field() }
    static var residentBytes: Field<Int64?> { Field() }
    static var unroutable: Field<Int64?> { Field() }
    static var returned: Field<Int64?> { Field() }
    static var listeners: Field<[JSONValue]> { Field() }
    static var connections: Field<Int64?> { Field() }
    static var channels: Field<Int64?> { Field() }
    static var totals: Field<Report<ManagementTotalFields>?> { Field() }
}

/// The leader's sums over all queues.
enum ManagementTotalFields {
    static var queues: Field<Int64> { Field() }
    static var consumers: Field<Int64> { Field() }
    static var counts: Field<JSONValue> { Field() }
    static var stats: Field<JSONValue> { Field() }
}
