import HoldfastBytes
import HoldfastGatewayCore

package struct AMQPSettings: Sendable {
    /// Version that clients are told. Some choose features by it, so it is that of a RabbitMQ with the same features.
    package var productVersion = "4.3.0"
    /// Heartbeat interval that the server suggests. The client's answer counts; 0 switches heartbeats off.
    package var heartbeatSeconds: UInt16 = 60
    /// Maximum size of a frame that a client may ask for, in bytes.
    package var maximumFrame = 128 << 10
    package var maximumChannels: UInt16 = 2047
    /// Whether clients of other hosts may use a listener without login.
    package var allowsRemoteGuests = false
    /// Virtual hosts that clients may open; nil for all. With a list, a typing error cannot lead to empty queues.
    package var virtualHosts: Set<ByteString>?
    /// Whether this node is a spool. It then keeps all that clients send in an `Outbox`, and serves no consumers.
    package var isSpool = false
    /// Memory for unfinished messages, open transactions, channels, consumers and unacked deliveries, in bytes: of one
    /// connection, and of all together.
    package var maximumHeldBytesPerConnection = 64 << 20
    package var maximumHeldBytes = 256 << 20
    /// Limits of one transaction: size of its messages in bytes, and number of its publishes and acks.
    package var maximumTransactionBytes = 32 << 20
    package var maximumTransactionOperations = 10_000

    package init() {}
}

/// A node's port for AMQP clients. The raw value names the port in the node's `Advertisement`.
package enum AMQPListener: String, CaseIterable, Sendable {
    case plain = "amqp"
    case tls = "amqp-tls"

    package func listener(needsLogin: Bool) -> ClientListener {
        ClientListener(name: rawValue, usesTLS: self == .tls, needsLogin: needsLogin)
    }
}

package struct AMQPMetrics: Sendable {
    /// Connections that have finished their handshake and are still open, and their channels.
    package internal(set) var connections = 0
    package internal(set) var channels = 0
    /// Memory that counts against `AMQPSettings.maximumHeldBytes`.
    package internal(set) var heldBytes = 0

    // Counters since the process began.
    package internal(set) var published: UInt64 = 0
    package internal(set) var publishedBytes: UInt64 = 0
    /// Publishes that reached no queue, mandatory or not.
    package internal(set) var unroutable: UInt64 = 0
    /// Publishes that a full queue refused.
    package internal(set) var refused: UInt64 = 0
    package internal(set) var delivered: UInt64 = 0
    package internal(set) var deliveredBytes: UInt64 = 0
    /// Channels and connections that the server has closed because of their client. Leader changes do not count.
    package internal(set) var channelErrors: UInt64 = 0
    package internal(set) var connectionErrors: UInt64 = 0
    package internal(set) var missedHeartbeats: UInt64 = 0

    package init() {}
}
