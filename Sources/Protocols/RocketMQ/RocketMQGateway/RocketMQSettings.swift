import HoldfastAccess
import HoldfastBytes
import HoldfastNode
import HoldfastQueues

package struct RocketMQSettings: Sendable {
    /// Address of the broker of one of this node's listeners, as clients are told.
    package struct OwnAddress: Sendable {
        package let endpoint: Endpoint
        /// IPv4 address of the endpoint's host; nil if it has none. Messages and their ids cannot contain a host name.
        package let ipv4: String?

        package init(_ endpoint: Endpoint, ipv4: String?) {
            self.endpoint = endpoint
            self.ipv4 = ipv4
        }
    }

    /// Addresses by the name of the listener. The node's `Advertisement` counts for a listener that is missing here.
    package var ownAddresses: [String: OwnAddress] = [:]
    /// Whether clients of other hosts may use a listener without authentication.
    package var allowsRemoteGuests = false
    /// Maximum distance between the date in a gRPC signature and the node's clock. Most clients sign their local time
    /// and call it UTC, so the default covers all time zones, and 15 minutes more.
    package var signatureWindow = Duration.minutes(855)
    /// Whether a send that names the template topic creates its topic, and a request for its route a retry topic.
    package var autoCreateTopics = true
    /// Time that a send waits for a majority. Clients give up after 3 seconds, and need time for a retry.
    package var sendTimeout = Duration.seconds(2)
    /// Time that a oneway send waits for a majority, unless `sendTimeout` is longer. No client retries such a send.
    package var onewayTimeout = Duration.seconds(30)
    /// Maximum time for which a node that leaves still serves its clients. They renew their routes every 30 seconds.
    package var drainTime = Duration.seconds(35)
    /// Lag behind the leader after which routes name only other nodes.
    package var maximumLag = Duration.seconds(5)
    /// Number of bytes that a search by key reads at most.
    package var maximumSearchBytes = 256 << 20
    package var consumers = ConsumerSettings()
    package var grpc = GRPCSettings()
    /// Delay of each level, from level 1 on; never empty. The default is RocketMQ's `messageDelayLevel`.
    package var delayLevels =
        [1, 5, 10, 30, 60, 120, 180, 240, 300, 360, 420, 480, 540, 600, 1200, 1800, 3600, 7200]
        .map { (seconds: Int) in Duration.seconds(seconds) }
    package var halfMessages = HalfMessageSettings()
    /// Whether the gateway belongs to a spool, which serves only producers. See `SpoolRequests`.
    package var isSpool = false

    package init() { halfMessages.parkedTopic = RocketMQTopic.parked.storedName }

    /// Delay of a level. A level above the highest has the delay of the highest.
    package func delay(ofLevel level: Int) -> Duration { delayLevels[min(max(level, 1), delayLevels.count) - 1] }
}

/// A node's port for RocketMQ clients. The raw value names the port in the node's `Advertisement`.
package enum RocketMQListener: String, CaseIterable, Sendable {
    case plain = "rocketmq"
    case tls = "rocketmq-tls"

    package func listener(needsAuthentication: Bool) -> ClientListener {
        ClientListener(name: rawValue, usesTLS: self == .tls, needsAuthentication: needsAuthentication)
    }
}
