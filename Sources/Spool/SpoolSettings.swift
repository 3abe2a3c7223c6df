import HoldfastBytes
import HoldfastClient
import HoldfastPorts
import HoldfastServer

/// Settings of `holdfast spool`, besides those of its node.
package struct SpoolSettings: Sendable {
    /// Rack in the metadata of a spool, and in the fetches of its forwarders. It distinguishes them from nodes and
    /// consumers.
    static let rack = "holdfast-spool"

    /// Kafka addresses of some nodes of the cluster.
    package var cluster: [BrokerAddress] = []
    /// AMQP addresses of the cluster's nodes; empty if the spool takes no AMQP clients.
    package var amqpCluster: [BrokerAddress] = []
    /// Virtual hosts that AMQP clients may open.
    package var virtualHosts: [ByteString] = []
    /// TLS and login towards the cluster, for both protocols.
    package var client = ClientSettings()
    /// Maximum size of the log, in bytes.
    package var maximumBytes = 0
    /// Whether acknowledgements wait until the cluster has the records, unless it is unavailable.
    package var isWriteThrough = false
    /// Time without progress after which the cluster counts as unavailable.
    package var outageMilliseconds = 0
    /// Id of a cluster that may replace the one that the spool has delivered to.
    package var acceptedCluster: ClusterID?

    package init() {}

    /// Size of one log file, in bytes. About four of them within `maximumBytes` hold no records. Very large spools have
    /// larger files, because the size of each file is read four times a second.
    package var segmentBytes: Int { min(maximumBytes / 16, max(maximumBytes / 512, 64 << 20), 1 << 30) }
}

/// Reason why a spool cannot start, or cannot deliver now. The text is for the operator.
package struct SpoolError: Error, CustomStringConvertible {
    package let description: String
    /// False if the cluster answers, but somebody must act before it takes records.
    let isOutage: Bool

    init(_ description: String, isOutage: Bool = true) {
        self.description = description
        self.isOutage = isOutage
    }

    init(_ error: any Error) { self = error as? SpoolError ?? SpoolError("\(error)") }
}

/// Route from the spool to the cluster. Each has its own forwarder, so that a problem of one does not stop the others.
package enum Route: Hashable, Sendable, CustomStringConvertible {
    /// All Kafka topics.
    case topics
    /// The outbox of a virtual host.
    case outbox(ByteString)

    package var description: String {
        switch self {
        case .topics: "kafka"
        case .outbox(let host): "amqp \(host)"
        }
    }
}
