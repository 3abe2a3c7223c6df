import HoldfastAccess
import HoldfastBytes
import HoldfastLeaderProxy
import HoldfastQueueSessions

/// Settings that hold for the clients of all protocols.
package struct GatewaySettings: Sendable {
    package var access = AccessSettings()
    /// Maximum size of a client's requests or responses in memory, in bytes. Above it, the link stops reading.
    package var maximumQueuedBytes = 32 << 20
    /// Limit that replaces `maximumQueuedBytes` for a client that has not logged in yet.
    package var maximumBytesBeforeLogin = 64 << 10
    /// Memory for the pending messages of `QueueSessions`, in bytes.
    package var maximumPublishBytes = 64 << 20
    package var sessionTimeouts = SessionTimeouts()
    /// Time without appends after which a `PartitionWriter` may be freed.
    package var idleWriterTime = Duration.seconds(10)
    /// Time after which a connection without a first request is closed.
    package var firstRequestMilliseconds = 10_000
    /// Time after which a silent connection is closed. Kafka: `connections.max.idle.ms`.
    package var idleMilliseconds = 600_000
    /// Time that a request waits for a leader before it gets a retriable error.
    package var leaderWaitMilliseconds = 1000
    /// Time without service after which a node closes its client ports and connections. See `Outage`.
    package var outageTimeout = Duration.seconds(3)
    /// Time limit for a request that sets none.
    package var commandTimeoutMilliseconds = 10_000
    /// Whether clients wait until an import of definitions has succeeded in the cluster.
    package var requiresImport = false
    /// Time for which a client waits for that import. It is then disconnected, because the import may never succeed.
    package var importWaitMilliseconds: Int64 = 10_000

    package init() {}

    var proxy: ProxySettings {
        ProxySettings(
            idleWriterTime: idleWriterTime, sessionTimeouts: sessionTimeouts, maximumPublishBytes: maximumPublishBytes,
            loginTime: .milliseconds(access.loginMilliseconds))
    }
}
