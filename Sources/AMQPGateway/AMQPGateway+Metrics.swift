import HoldfastGatewayCore

extension AMQPGateway {
    package var totalTraffic: Traffic {
        var traffic = Traffic()
        (traffic.recordsIn, traffic.bytesIn) = (metrics.published, metrics.publishedBytes)
        (traffic.recordsOut, traffic.bytesOut) = (metrics.delivered, metrics.deliveredBytes)
        return traffic
    }

    package func report(to page: inout MetricsPage, listeners: ListenerMetrics) {
        for (name, help, value) in [
            ("connections", "open AMQP connections to this node", listeners.connections),
            ("relayed_connections", "AMQP connections that this node relays to the leader", hub.relayedCount),
            ("sessions", "AMQP sessions that this leader serves, for the clients of all nodes", metrics.connections),
            ("channels", "open channels of the AMQP sessions", metrics.channels),
            ("held_bytes", "memory used by the AMQP sessions", metrics.heldBytes),
        ] {
            page.gauge("holdfast_amqp_\(name)", help, value)
        }
        for (name, help, count) in [
            ("published", "messages received", metrics.published),
            ("published_bytes", "bytes of messages received", metrics.publishedBytes),
            ("unroutable", "messages that reached no queue", metrics.unroutable),
            ("refused", "messages that a full queue refused", metrics.refused),
            ("delivered", "messages sent", metrics.delivered),
            ("delivered_bytes", "bytes of messages sent", metrics.deliveredBytes),
            ("channel_errors", "channels closed because of a client error", metrics.channelErrors),
            ("connection_errors", "connections closed because of a client error", metrics.connectionErrors),
            ("missed_heartbeats", "connections closed because of missed heartbeats", metrics.missedHeartbeats),
        ] {
            page.counter("holdfast_amqp_\(name)_total", help, count)
        }
    }
}
