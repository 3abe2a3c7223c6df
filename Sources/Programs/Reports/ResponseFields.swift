/// A list, or one page of it. A response has only the fields for its kind of rows.
package enum ListFields {
    package static var total: Field<Int64> { Field() }
    /// Cursor of the next page of queues.
    package static var next: Field<String?> { Field() }
    /// Nodes that have not responded.
    package static var missing: Field<[Int64]> { Field() }
    /// Whether a limit has left rows out.
    package static var cut: Field<Bool> { Field() }
    package static var channels: Field<[Report<ChannelFields>]> { Field() }
    package static var connections: Field<[Report<ConnectionFields>]> { Field() }
    package static var events: Field<[Report<EventFields>]> { Field() }
    package static var exchanges: Field<[Report<ExchangeFields>]> { Field() }
    package static var exchangeCount: Field<Int64> { Field() }
    package static var findings: Field<[Report<FindingFields>]> { Field() }
    package static var notes: Field<[Report<FindingFields>]> { Field() }
    package static var places: Field<[Report<PlaceFields>]> { Field() }
    package static var groups: Field<[Report<GroupRowFields>]> { Field() }
    package static var limits: Field<[Report<LimitFields>]> { Field() }
    package static var muted: Field<[Report<SubjectFields>]> { Field() }
    package static var policies: Field<[Report<PolicyFields>]> { Field() }
    package static var queues: Field<[Report<QueueFields>]> { Field() }
    package static var transactions: Field<[Report<TransactionFields>]> { Field() }
    package static var users: Field<[Report<UserFields>]> { Field() }
    package static var authorization: Field<Bool> { Field() }
    package static var vhosts: Field<[Report<VirtualHostFields>]> { Field() }
}

/// The result of a change. A response has only the fields for its operation.
package enum ChangeFields {
    /// Number of messages that a purge or a deletion has removed.
    package static var messages: Field<Int64> { Field() }
    /// Number of queues that were deleted with their virtual host.
    package static var queues: Field<Int64> { Field() }
    package static var moved: Field<Int64> { Field() }
    package static var left: Field<Int64> { Field() }
    package static var held: Field<Int64> { Field() }
    /// Values of `from` and `before` for the request that continues a move; `next` is nil if nothing is left to try.
    package static var next: Field<Int64?> { Field() }
    package static var end: Field<Int64> { Field() }
    /// Reason why a chosen message has stayed in its queue.
    package static var obstacle: Field<String?> { Field() }
    package static var created: Field<Bool> { Field() }
    package static var wasHeld: Field<Bool> { Field() }
    package static var topicDeleted: Field<Bool> { Field() }
    package static var authorization: Field<Bool> { Field() }
    package static var loss: Field<String> { Field() }
    package static var absent: Field<[Int64]> { Field() }
}

/// The result of a step of `holdfast restore-topic`.
package enum RestoreFields {
    package static var topic: Field<Int64?> { Field() }
    package static var position: Field<Int64?> { Field() }
    package static var warning: Field<String?> { Field() }
    package static var keepsOwnPosition: Field<Bool> { Field() }
}

/// A failed request. `code` is for programs, and `error` for people.
package enum ErrorFields {
    package static var error: Field<String?> { Field() }
    package static var code: Field<String> { Field() }
}

/// A node's response to a short request of another node.
package enum PeerFields {
    package static var applied: Field<Int64> { Field() }
    package static var term: Field<Int64?> { Field() }
    package static var proof: Field<String?> { Field() }
    package static var closed: Field<Bool> { Field() }
    package static var topics: Field<[Report<TrafficFields>]> { Field() }
}
