/// The kinds of names that clients choose, with their maximum lengths.
package enum NameKind: String, CaseIterable, Sendable {
    case topic = "topic name"
    case rocketMQTopic = "RocketMQ topic name"
    case rocketMQGroup = "RocketMQ group name"
    case rocketMQClient = "RocketMQ client id"
    /// Name of a queue, an exchange, a virtual host or a policy, or a routing key.
    case queue = "AMQP name"
    case user = "user name"
    case tag = "user tag"
    /// User in an access rule or a rate quota. It can be the subject of a certificate, which is longer than a user's
    /// name.
    case principal = "principal"
    case host = "host"
    case rack = "rack"
    /// Protocol type, protocol or assignor of a group.
    case groupProtocol = "protocol name"
    case group = "group id"
    case client = "client id"
    case instance = "group instance id"
    case transaction = "transactional id"
    /// Resource in an access rule, or a topic that a member subscribes to. It need not exist.
    case resource = "resource name"
    case member = "member id"

    /// Maximum length in bytes.
    package var maximumBytes: Int {
        switch self {
        case .tag: 64
        // The name of the group's retry topic must be valid.
        case .rocketMQGroup: 120
        // Most clients read the length as a signed byte.
        case .rocketMQTopic: 127
        case .topic: 249
        case .queue, .user: 255
        case .rocketMQClient: 512
        case .principal, .host, .rack, .groupProtocol: 1024
        // Kafka Streams and Kafka Connect build these from several other names.
        case .group, .client, .instance, .transaction, .resource: 4096
        // The broker makes a member id from a client id or an instance id, and a suffix.
        case .member: 4096 + 128
        }
    }

    /// Text for the client if `name` is too long; otherwise nil.
    package func refusal(of name: ByteString) -> String? {
        name.count <= maximumBytes ? nil : "the \(rawValue) is \(name.count) bytes; the limit is \(maximumBytes)"
    }
}
