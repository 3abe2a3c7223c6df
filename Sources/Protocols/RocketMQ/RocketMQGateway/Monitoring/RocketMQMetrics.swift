import HoldfastGatewayCore

/// Counters since the process began.
package struct RocketMQMetrics: Sendable {
    package internal(set) var requests: UInt64 = 0
    /// Requests that have ended with an error.
    package internal(set) var failedRequests: UInt64 = 0
    /// Oneway requests that have ended with an error. Their clients do not know that.
    package internal(set) var failedOnewayRequests: UInt64 = 0
    /// Connections that were closed because of a malformed frame.
    package internal(set) var malformedFrames: UInt64 = 0
    /// Connections that were closed because a request had a wrong signature, or none.
    package internal(set) var refusedSignatures: UInt64 = 0
    /// Consumers whose tag filter differed from that of another member of their group. Only the leader counts them.
    package internal(set) var filterConflicts: UInt64 = 0
    /// Consumers that joined a group with Kafka members. Only the leader counts them.
    package internal(set) var protocolConflicts: UInt64 = 0
    /// Offsets of consumers that were not stored in time.
    package internal(set) var droppedOffsets: UInt64 = 0
    /// Send-backs whose copy was stored for a retry.
    package internal(set) var retries: UInt64 = 0
    /// Send-backs whose copy was stored as a dead letter.
    package internal(set) var deadLetters: UInt64 = 0
    /// Send-backs that have ended without a copy.
    package internal(set) var failedSendBacks: UInt64 = 0
    /// Pulls that were sent back to an earlier offset, because their consumer may have skipped a message.
    package internal(set) var rewinds: UInt64 = 0

    package init() {}
}

extension RocketMQGateway {
    package var totalTraffic: Traffic { traffic.total }
    package func traffic(ofTopic number: UInt32) -> Traffic { traffic[number] }

    package func report(to page: inout MetricsPage, listeners: ListenerMetrics) {
        page.gauge("holdfast_rocketmq_connections", "open RocketMQ connections to this node", listeners.connections)
        grpc.report(to: &page, listeners: listeners)
        page.gauge("holdfast_rocketmq_pulls", "pending pull requests", consumers.pulls.weight)
        page.gauge("holdfast_rocketmq_send_backs", "send-backs not yet stored", consumers.sendBacks.count)
        for (name, help, count) in [
            ("requests", "requests received", metrics.requests),
            ("failed_requests", "failed requests", metrics.failedRequests),
            ("failed_oneway_requests", "failed oneway requests", metrics.failedOnewayRequests),
            ("malformed_frames", "connections closed because of a malformed frame", metrics.malformedFrames),
            ("refused_signatures", "connections closed for a wrong or missing signature", metrics.refusedSignatures),
            ("sent", "messages stored for producers", totalTraffic.recordsIn),
            ("sent_bytes", "bytes of messages stored for producers", totalTraffic.bytesIn),
            ("pulled", "messages sent to consumers", totalTraffic.recordsOut),
            ("pulled_bytes", "bytes of messages sent to consumers", totalTraffic.bytesOut),
            ("filter_conflicts", "consumers whose tag filter differed from their group's", metrics.filterConflicts),
            ("protocol_conflicts", "consumers that joined a group with Kafka members", metrics.protocolConflicts),
            ("dropped_offsets", "consumer offsets that were not stored in time", metrics.droppedOffsets),
            ("retries", "send-backs that were stored for a retry", metrics.retries),
            ("dead_letters", "send-backs that were stored as dead letters", metrics.deadLetters),
            ("failed_send_backs", "send-backs that could not be stored", metrics.failedSendBacks),
            ("rewinds", "pulls of C++ consumers rewound to an earlier offset", metrics.rewinds),
        ] {
            page.counter("holdfast_rocketmq_\(name)_total", help, count)
        }
    }
}
