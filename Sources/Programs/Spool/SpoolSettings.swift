import HoldfastBytes
import HoldfastClient
import HoldfastPorts

/// Settings of `holdfast spool`, besides those of its node.
package struct SpoolSettings: Sendable {
    /// Rack name that a spool puts in its metadata and in its forwarders' fetches. The name tells a spool from a
    /// cluster node, and a forwarder from a consumer.
    static let rack: ByteString = "holdfast-spool"

    /// Virtual hosts that AMQP clients may open.
    package var virtualHosts: [ByteString] = []
    /// Addresses, TLS and credentials of the cluster. Without AMQP addresses, the spool takes no AMQP clients.
    package var client = ClientSettings(bootstrap: [])
    /// Maximum size of the log, in bytes.
    package var maximumBytes = 0
    /// Whether the spool acknowledges records only after the cluster has them. During an outage it does not wait.
    package var isWriteThrough = false
    /// Whether the spool asks the cluster which topics are FIFO topics. Only RocketMQ producers need that.
    package var copiesTopicTypes = false
    /// Time without progress after which the cluster counts as unavailable.
    package var outageMilliseconds = 0
    /// Id of a new cluster that the operator allows in place of the cluster that the spool has delivered to so far.
    package var acceptedCluster: ClusterID?

    package init() {}

    /// Size of one log segment, in bytes. About four segments of `maximumBytes` are overhead that holds no records.
    /// Very large spools use larger segments, because the size of every segment file is polled four times a second.
    package var segmentBytes: Int { min(maximumBytes / 16, max(maximumBytes / 512, 64 << 20), 1 << 30) }
}

/// Reason why a spool cannot start, or cannot deliver now. The text is for the operator.
package struct SpoolError: Error, CustomStringConvertible {
    package let description: String
    /// True if the cluster is unreachable or unavailable. False if it responds, but an operator must fix something.
    let isOutage: Bool

    package init(_ description: String, isOutage: Bool = true) {
        self.description = description
        self.isOutage = isOutage
    }

    init(_ error: any Error) { self = error as? SpoolError ?? SpoolError("\(error)") }
}

/// A stream of records from the spool to the cluster. Each route has its own forwarder, so that a blocked route does
/// not stop the other routes.
package enum Route: Hashable, Sendable, CustomStringConvertible {
    /// All Kafka topics.
    case topics
    /// The stored AMQP messages (the outbox) of one virtual host.
    case outbox(ByteString)

    package var description: String {
        switch self {
        case .topics: "kafka"
        case .outbox(let host): "amqp \(host)"
        }
    }
}
