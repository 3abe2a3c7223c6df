import HoldfastGatewayCore
import HoldfastLeaderProxy
import HoldfastOperations
import HoldfastQueueSessions

extension AMQPGateway {
    package var totalTraffic: Traffic {
        var traffic = Traffic()
        traffic.recordsIn = metrics.published
        traffic.bytesIn = metrics.publishedBytes
        traffic.recordsOut = metrics.delivered
        traffic.bytesOut = metrics.deliveredBytes
        return traffic
    }

    package func report(to page: inout MetricsPage, listeners: ListenerMetrics) {
        for (name, help, value) in [
            ("connections", "open AMQP connections to this node", listeners.connections),
            ("sessions", "AMQP connections to this node that have finished their handshake", metrics.connections),
            ("detached_sessions", "AMQP sessions without a leader", hub.proxy.queues.detachedCount),
            ("pending_bytes", "memory used by uncommitted publishes", hub.proxy.queues.pendingBytes),
            ("channels", "open AMQP channels", metrics.channels),
            ("held_bytes", "memory used by the AMQP sessions", metrics.heldBytes),
        ] {
            page.gauge("holdfast_amqp_\(name)", help, value)
        }
        for (name, help, count) in [
            ("published", "messages received", metrics.published),
            ("published_bytes", "bytes of messages received", metrics.publishedBytes),
            ("unroutable", "messages that reached no queue", metrics.unroutable),
            ("refused", "messages rejected by a full or blocked queue, or for too few replicas", metrics.refused),
            ("abandoned", "messages abandoned without a leader, or after a client disconnected", metrics.abandoned),
            ("given_up_acks", "acks and rejects that followed a nacked publish", hub.proxy.queues.givenUpAcks),
            ("lost_sessions", "connections closed because this node had no leader", metrics.lostSessions),
            ("expired_sessions", "sessions of unreachable nodes closed by this leader", hub.metrics.expiredSessions),
            ("delivered", "messages sent", metrics.delivered),
            ("delivered_bytes", "bytes of messages sent", metrics.deliveredBytes),
            ("channel_errors", "channels closed because of a client error", metrics.channelErrors),
            ("connection_errors", "connections closed because of a client error", metrics.connectionErrors),
            ("missed_heartbeats", "connections closed because of missed heartbeats", metrics.missedHeartbeats),
            ("consumer_timeouts", "channels closed because of an ack timeout", metrics.consumerTimeouts),
        ] {
            page.counter("holdfast_amqp_\(name)_total", help, count)
        }
    }
}
