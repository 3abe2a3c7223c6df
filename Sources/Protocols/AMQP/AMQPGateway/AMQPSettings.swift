import HoldfastAMQPWire
import HoldfastAccess
import HoldfastBytes

package struct AMQPSettings: Sendable {
    /// Server version reported to clients. Some clients enable features by this version, so it names a RabbitMQ release
    /// with the same features.
    package var productVersion = "4.3.0"
    /// Heartbeat interval that the server offers. The value in the client's `tune-ok` decides; 0 disables heartbeats.
    package var heartbeatSeconds: UInt16 = 60
    /// Maximum size of a frame that a client may ask for, in bytes.
    package var maximumFrame = 128 << 10
    package var maximumChannels: UInt16 = 2047
    /// Whether clients of other hosts may use a listener without authentication.
    package var allowsRemoteGuests = false
    /// Whether this node is a spool (a store-and-forward node). A spool stores everything that clients send in an
    /// `Outbox`, and serves no consumers.
    package var isSpool = false
    /// Memory limit of one connection, in bytes. It covers unfinished messages, open transactions, channels, consumers
    /// and unacked deliveries.
    package var maximumHeldBytesPerConnection = 64 << 20
    /// Maximum total size of the messages in one transaction, in bytes.
    package var maximumTransactionBytes = 32 << 20
    /// Maximum number of publishes and acks in one transaction.
    package var maximumTransactionOperations = 10_000

    package init() {}

    /// Maximum size of a message's properties, in bytes. They must fit into one frame.
    package var maximumPropertyBytes: Int { maximumFrame - AMQPFrame.overhead - ContentHeader.fixedSize }
}

/// A node's port for AMQP clients. The raw value names the port in the node's `Advertisement`.
package enum AMQPListener: String, CaseIterable, Sendable {
    case plain = "amqp"
    case tls = "amqp-tls"

    package func listener(needsAuthentication: Bool) -> ClientListener {
        ClientListener(name: rawValue, usesTLS: self == .tls, needsAuthentication: needsAuthentication)
    }
}

package struct AMQPMetrics: Sendable {
    /// Number of connections that have finished their handshake and are still open.
    package internal(set) var connections = 0
    /// Number of open channels.
    package internal(set) var channels = 0
    /// Memory that counts against `Resource.amqpMemory`.
    package internal(set) var heldBytes = 0

    // Number of messages published since the process started.
    package internal(set) var published: UInt64 = 0
    package internal(set) var publishedBytes: UInt64 = 0
    /// Publishes that reached no queue, mandatory or not.
    package internal(set) var unroutable: UInt64 = 0
    /// Those of `unroutable` that went back to their publisher.
    package internal(set) var returned: UInt64 = 0
    /// Publishes that a full queue refused.
    package internal(set) var refused: UInt64 = 0
    /// Publishes that were nacked or given up, because this node had no leader. They may be stored.
    package internal(set) var abandoned: UInt64 = 0
    /// Number of connections closed because this node had no leader.
    package internal(set) var lostSessions: UInt64 = 0
    package internal(set) var delivered: UInt64 = 0
    package internal(set) var deliveredBytes: UInt64 = 0
    /// Number of channels that the server has closed because of a client error.
    package internal(set) var channelErrors: UInt64 = 0
    /// Number of connections closed because of a client error.
    package internal(set) var connectionErrors: UInt64 = 0
    package internal(set) var missedHeartbeats: UInt64 = 0
    package internal(set) var consumerTimeouts: UInt64 = 0

    package init() {}
}
