import HoldfastBytes

/// Fields of both queues and exchanges.
package protocol DeclarationFields: SendableMetatype {}

extension DeclarationFields {
    package static var name: Field<String> { Field() }
    package static var vhost: Field<String> { Field() }
    package static var durable: Field<Bool> { Field() }
    package static var autoDelete: Field<Bool> { Field() }
    package static var arguments: Field<JSONValue> { Field() }
    package static var policy: Field<String?> { Field() }
    package static var bindings: Field<[Report<BindingFields>]> { Field() }
    package static var bindingCount: Field<Int64> { Field(isCount: true) }
}

/// Fields of one queue, and of the sum of all queues.
package protocol QueueStatisticFields {}

extension QueueStatisticFields {
    package static var ready: Field<Int64> { Field(isCount: true) }
    package static var unacked: Field<Int64> { Field(isCount: true) }
    package static var deadLettersPending: Field<Int64> { Field(isCount: true) }
    package static var pending: Field<Int64> { Field(isCount: true) }
    package static var spare: Field<Int64> { Field(isCount: true) }
    package static var consumers: Field<Int64> { Field(isCount: true) }
    package static var publishedPerSecond: Field<Int64> { Field(isCount: true) }
    package static var deliveredPerSecond: Field<Int64> { Field(isCount: true) }
    package static var published: Field<Int64> { Field(isCount: true) }
    package static var delivered: Field<Int64> { Field(isCount: true) }
    package static var acked: Field<Int64> { Field(isCount: true) }
    package static var redelivered: Field<Int64> { Field(isCount: true) }
    package static var deadLettered: Field<Int64> { Field(isCount: true) }
    package static var dropped: Field<Int64> { Field(isCount: true) }
    /// Numbers of dropped messages, by reason.
    package static var drops: Field<JSONValue> { Field() }
    package static var oldestMilliseconds: Field<Int64?> { Field() }
}

/// A queue. Rows of lists end with `counts`.
package enum QueueFields: DeclarationFields, QueueStatisticFields, SourcedFields {
    package static var topic: Field<String?> { Field() }
    package static var exclusive: Field<Bool> { Field() }
    package static var muted: Field<Bool> { Field() }
    package static var alarm: Field<String?> { Field() }
    package static var counts: Field<Report<MessageCountFields>?> { Field() }
    package static var bytes: Field<Int64> { Field() }
    package static var dedup: Field<Report<DedupFields>?> { Field() }
    package static var subscribers: Field<[Report<SubscriberFields>]> { Field() }
    package static var restoredCopy: Field<Bool> { Field() }
    /// Command that returns the queue's messages to their consumers, if it holds failed ones.
    package static var wayBack: Field<String?> { Field() }
    /// Queue whose failed messages a framework publishes to this one.
    package static var errorsOf: Field<String?> { Field() }
    package static var effectiveArguments: Field<JSONValue> { Field() }
}

/// All queues in `/status`.
package enum QueueTotalFields: QueueStatisticFields {
    package static var count: Field<Int64> { Field() }
    package static var first: Field<[Report<QueueFields>]> { Field() }
    package static var expiryHeld: Field<Bool> { Field() }
}

/// A consumer of a queue.
package enum SubscriberFields {
    package static var tag: Field<String> { Field() }
    package static var client: Field<String?> { Field() }
    package static var user: Field<String> { Field() }
    package static var host: Field<String> { Field() }
    package static var acknowledges: Field<Bool> { Field() }
}

/// An exchange.
package enum ExchangeFields: DeclarationFields {
    package static var type: Field<String> { Field() }
    package static var `internal`: Field<Bool> { Field() }
}

/// A binding. It has either `queue` or `exchange`.
package enum BindingFields {
    package static var source: Field<String> { Field() }
    package static var queue: Field<String?> { Field() }
    package static var exchange: Field<String?> { Field() }
    package static var key: Field<String> { Field() }
    package static var arguments: Field<JSONValue> { Field() }
}

/// The queues that a message would reach.
package enum RouteFields {
    package static var queues: Field<[String]> { Field() }
    package static var total: Field<Int64> { Field() }
}

/// A virtual host.
package enum VirtualHostFields {
    package static var name: Field<String> { Field() }
    package static var defaultQueueType: Field<String> { Field() }
    package static var description: Field<String> { Field() }
    package static var queues: Field<Int64> { Field(isCount: true) }
    package static var policies: Field<Int64> { Field(isCount: true) }
    package static var deleting: Field<Bool> { Field() }
}

/// A policy for queues or exchanges.
package enum PolicyFields {
    package static var name: Field<String> { Field() }
    package static var vhost: Field<String> { Field() }
    package static var pattern: Field<String> { Field() }
    package static var priority: Field<Int64> { Field() }
    package static var applyTo: Field<String> { Field() }
    package static var definition: Field<JSONValue> { Field() }
    package static var queueTypes: Field<[String]> { Field() }
    package static var ignoredKeys: Field<[String]> { Field() }
}

/// The effect of changing policies.
package enum PolicyEffectFields {
    package static var queues: Field<Int64> { Field(isCount: true) }
    package static var exchanges: Field<Int64> { Field(isCount: true) }
    package static var dropped: Field<Int64> { Field(isCount: true) }
    package static var deadLettered: Field<Int64> { Field(isCount: true) }
    package static var expiringQueues: Field<Int64> { Field(isCount: true) }
    package static var exact: Field<Bool> { Field() }
    package static var policy: Field<Report<PolicyFields>> { Field() }
}

/// Findings and result of an import of definitions.
package enum ImportFields {
    package static var refusal: Field<String?> { Field() }
    package static var sections: Field<[Report<ImportSectionFields>]> { Field() }
    package static var problems: Field<[String]> { Field() }
    package static var problemCount: Field<Int64> { Field() }
    package static var notes: Field<[String]> { Field() }
    package static var effect: Field<Report<PolicyEffectFields>> { Field() }
    package static var progress: Field<Report<ImportProgressFields>?> { Field() }
}

/// Numbers of the definitions of one kind.
package enum ImportSectionFields {
    package static var name: Field<String> { Field() }
    package static var changed: Field<Int64> { Field(isCount: true) }
    package static var unchanged: Field<Int64> { Field(isCount: true) }
}

/// Progress of the latest import.
package enum ImportProgressFields {
    package static var number: Field<Int64> { Field() }
    package static var remaining: Field<Int64> { Field() }
    package static var failed: Field<Int64> { Field(isCount: true) }
    package static var failure: Field<String?> { Field() }
}
