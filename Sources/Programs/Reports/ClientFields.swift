import HoldfastBytes

/// Connections that differ only in their ports. `since` is in milliseconds since 1970.
package enum ConnectionFields {
    package static var node: Field<Int64> { Field() }
    package static var `protocol`: Field<String?> { Field() }
    package static var listener: Field<String> { Field() }
    package static var tls: Field<Bool> { Field() }
    package static var client: Field<String> { Field() }
    package static var user: Field<String> { Field() }
    package static var host: Field<String> { Field() }
    package static var count: Field<Int64> { Field(isCount: true) }
    package static var since: Field<Int64> { Field() }
    package static var bytesIn: Field<Int64> { Field() }
    package static var bytesOut: Field<Int64> { Field() }
    package static var risks: Field<[String]> { Field() }
}

/// An AMQP channel.
package enum ChannelFields {
    package static var node: Field<Int64> { Field() }
    package static var connection: Field<String> { Field() }
    package static var number: Field<Int64> { Field() }
    package static var client: Field<String> { Field() }
    package static var user: Field<String> { Field() }
    package static var vhost: Field<String> { Field() }
    package static var prefetch: Field<Int64> { Field(isCount: true) }
    package static var globalPrefetch: Field<Int64> { Field(isCount: true) }
    package static var unacked: Field<Int64> { Field(isCount: true) }
    package static var consumers: Field<Int64> { Field(isCount: true) }
    package static var queues: Field<[String]> { Field() }
    package static var confirms: Field<Bool> { Field() }
    package static var transactional: Field<Bool> { Field() }
}

/// A user with its permissions.
package enum UserFields {
    package static var name: Field<String> { Field() }
    package static var tags: Field<[String]> { Field() }
    package static var password: Field<String> { Field() }
    package static var superUser: Field<Bool> { Field() }
    package static var permissions: Field<[Report<PermissionFields>]> { Field() }
    package static var acls: Field<JSONValue> { Field() }
    package static var aclCount: Field<Int64> { Field() }
}

/// A user's patterns in one virtual host. RabbitMQ's definitions have the same names.
package enum PermissionFields {
    package static var user: Field<String> { Field() }
    package static var vhost: Field<String> { Field() }
    package static var configure: Field<String> { Field() }
    package static var write: Field<String> { Field() }
    package static var read: Field<String> { Field() }
}

/// `/user/keys`: the users who have an access key.
package enum AccessKeyFields {
    package static var users: Field<[String]> { Field() }
}
