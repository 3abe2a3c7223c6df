import HoldfastBytes

/// `/messages`. `from` and `before` have one offset for each partition, with commas.
package enum MessagePageFields {
    package static var messages: Field<[Report<MessageFields>]> { Field() }
    package static var from: Field<String?> { Field() }
    package static var before: Field<String?> { Field() }
    package static var more: Field<Bool> { Field() }
    package static var unreadable: Field<Int64> { Field() }
    package static var skipped: Field<Int64> { Field() }
    package static var topic: Field<String> { Field() }
    package static var partitions: Field<JSONValue> { Field() }
    package static var partitionsLeftOut: Field<Int64> { Field() }
}

/// A stored message. Other protocols add fields that only the web UI reads.
package enum MessageFields {
    /// Only the command line adds this.
    package static var topic: Field<String> { Field() }
    package static var partition: Field<Int64> { Field() }
    package static var offset: Field<Int64> { Field() }
    package static var timestamp: Field<Int64> { Field() }
    package static var key: Field<Report<PayloadFields>?> { Field() }
    package static var value: Field<Report<PayloadFields>?> { Field() }
    package static var headers: Field<JSONValue> { Field() }
    package static var headersCut: Field<Bool> { Field() }
    package static var compression: Field<String> { Field() }
    package static var transaction: Field<String?> { Field() }
    package static var producer: Field<JSONValue> { Field() }
    package static var rocketmq: Field<Report<RocketMQMessageFields>?> { Field() }
    package static var amqp: Field<Report<AMQPMessageFields>?> { Field() }
}

/// A key or a value. `size` is in bytes.
package enum PayloadFields {
    package static var size: Field<Int64> { Field() }
    package static var cut: Field<Bool> { Field() }
    package static var encoding: Field<String> { Field() }
    package static var data: Field<String> { Field() }
}

/// The parts of a message that only RocketMQ has.
package enum RocketMQMessageFields {
    package static var id: Field<String?> { Field() }
    package static var tags: Field<String?> { Field() }
    package static var keys: Field<[String]> { Field() }
    package static var retries: Field<Int64> { Field() }
    package static var bornTime: Field<Int64> { Field() }
    package static var flag: Field<Int64> { Field() }
    package static var originalId: Field<String?> { Field() }
    package static var originalTopic: Field<String?> { Field() }
}

/// `/half-messages`.
package enum HalfMessagePageFields: SourcedFields {
    package static var messages: Field<[Report<HalfMessageFields>]> { Field() }
    package static var next: Field<Int64?> { Field() }
}

/// A message of a RocketMQ transaction. `time` is in milliseconds since 1970.
package enum HalfMessageFields {
    package static var offset: Field<Int64> { Field() }
    package static var topic: Field<String?> { Field() }
    package static var partition: Field<Int64> { Field() }
    package static var producerGroup: Field<String?> { Field() }
    package static var transactionId: Field<String?> { Field() }
    package static var time: Field<Int64> { Field() }
    package static var checks: Field<Int64> { Field() }
}

/// `/trace`: the state of one message.
package enum TraceFields: SourcedFields {
    package static var topic: Field<String> { Field() }
    package static var partition: Field<Int64> { Field() }
    package static var offset: Field<Int64> { Field() }
    package static var state: Field<String> { Field() }
    package static var settled: Field<Bool?> { Field() }
    package static var transaction: Field<String?> { Field() }
    package static var index: Field<Int64?> { Field() }
    package static var entryTerm: Field<Int64?> { Field() }
    package static var commit: Field<Int64> { Field() }
    package static var majority: Field<Int64> { Field() }
    package static var nodes: Field<[Report<TracedNodeFields>]> { Field() }
}

/// One node's copy of a message.
package enum TracedNodeFields {
    package static var id: Field<Int64> { Field() }
    package static var voter: Field<Bool> { Field() }
    package static var onDisk: Field<Bool?> { Field() }
    package static var applied: Field<Bool?> { Field() }
}

/// `/outcome`: whether a message was committed. Unknown values are absent.
package enum OutcomeFields {
    package static var outcome: Field<String> { Field() }
    package static var reason: Field<String?> { Field() }
    package static var partition: Field<Int64?> { Field() }
    package static var offset: Field<Int64?> { Field() }
    package static var index: Field<Int64?> { Field() }
    package static var term: Field<Int64?> { Field() }
    package static var from: Field<Int64> { Field() }
    package static var windowMilliseconds: Field<Int64?> { Field() }
    package static var commit: Field<Int64> { Field() }
    package static var leader: Field<Int64> { Field() }
}

package enum AMQPMessageFields {
    package static var properties: Field<Report<AMQPPropertyFields>> { Field() }
}

package enum AMQPPropertyFields {
    package static var messageId: Field<String?> { Field() }
}
