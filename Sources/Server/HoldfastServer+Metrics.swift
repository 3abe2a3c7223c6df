import HoldfastAMQPGateway
import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastKafkaGateway
import HoldfastNode
import HoldfastPorts
import HoldfastQueues
import HoldfastRaft
import HoldfastSystemIO
import Synchronization

extension HoldfastServer {
    /// Answers with all metrics in Prometheus text format 0.0.4.
    func answerMetrics(_ answer: @escaping (HTTPResponse) -> Void) {
        measureGroups { [unowned self] groups in
            countQueues { [unowned self] queues in
                node.replica.compute({ [page = metricsPage(queues)] in
                    var page = page
                    groups.add(to: &page)
                    return page.response
                }, answer)
            }
        }
    }

    /// All metrics but those of groups.
    private func metricsPage(_ queues: QueueTotals?) -> MetricsPage {
        var page = MetricsPage()
        let status = node.status
        for role in [Role.follower, .preCandidate, .candidate, .leader] {
            page.gauge(
                "holdfast_role", "1 for the role this node has", status.role == role ? 1 : 0,
                labels: "role=\"\(role)\"")
        }
        page.gauge("holdfast_term", "current Raft term", status.term)
        page.gauge("holdfast_leader", "node id of the leader, 0 if unknown", status.leader?.rawValue ?? 0)
        page.gauge("holdfast_cluster_level", "version of what the cluster writes", node.replica.level.rawValue)
        page.gauge("holdfast_ready", "1 when the node can serve", status.isReady ? 1 : 0)
        page.gauge(
            "holdfast_rejoining", "1 while the node may lack entries that it has acknowledged",
            status.isRejoining ? 1 : 0)
        page.counter(
            "holdfast_relaxed_entries_total", "entries written whose acknowledgement did not wait for fsync",
            node.replica.metrics.relaxedEntries)
        page.gauge("holdfast_last_index", "last entry of the log", status.lastIndex)
        page.gauge("holdfast_flushed_index", "last entry fsynced here", status.flushedIndex)
        page.gauge("holdfast_commit_index", "last entry known to be committed", status.commitIndex)
        page.gauge("holdfast_applied_index", "last entry applied", status.appliedIndex)
        for follower in status.followers {
            let lag = status.lastIndex - min(follower.matchedIndex, status.lastIndex)
            page.gauge(
                "holdfast_follower_lag_entries", "entries a follower has not fsynced", lag,
                labels: "node=\"\(follower.node)\"")
        }
        diskMetrics(into: &page)
        spaceMetrics(status, into: &page)
        nodeMetrics(into: &page)
        clientMetrics(into: &page)
        kafkaMetrics(into: &page)
        topicMetrics(into: &page)
        amqpMetrics(into: &page)
        queueMetrics(queues, into: &page)
        spool?.addMetrics(to: &page)
        page.histogram(
            "holdfast_loop_turn_seconds", "duration of one turn of the event loop", loop.turnTimes.snapshot(),
            .seconds)
        page.gauge(
            "holdfast_loop_longest_turn_microseconds", "longest turn of the event loop since the start",
            loop.turnTimes.snapshot().quantile(perMille: 1000).converted(from: .nanoseconds, to: .microseconds))
        page.gauge(
            "holdfast_start_time_seconds", "start of the process, since 1970",
            api.started.wall.converted(from: .milliseconds, to: .seconds))
        page.gauge("holdfast_resident_bytes", "resident memory", ProcessMetrics.residentBytes ?? 0)
        page.gauge("holdfast_open_descriptors", "open file descriptors", ProcessMetrics.openDescriptors ?? 0)
        return page
    }

    private func diskMetrics(into page: inout MetricsPage) {
        let disk = queue.metrics
        page.gauge("holdfast_unflushed_bytes", "memory for entries that wait for the disk", node.replica.unflushedBytes)
        page.histogram("holdfast_fsync_seconds", "duration of fdatasync", disk.syncTimes.snapshot(), .seconds)
        page.histogram("holdfast_write_bytes", "bytes of one gathered write", disk.writeBytes.snapshot(), .bytes)
        page.counter(
            "holdfast_direct_writes_total", "writes that went past the page cache",
            disk.directWrites.load(ordering: .relaxed))
        page.histogram(
            "holdfast_commit_group_batches", "batches made durable by one fsync", disk.batchesPerBurst.snapshot(),
            .counts)
        page.histogram(
            "holdfast_commit_seconds", "from an entry's proposal to its application on the leader",
            commitTimes.snapshot(), .seconds)
    }

    private func spaceMetrics(_ status: NodeStatus, into page: inout MetricsPage) {
        page.gauge(
            "holdfast_intake_stopped", "1 on a leader that refuses records because disks are low on space",
            status.isIntakeStopped ? 1 : 0)
        guard let disk = status.diskSpace else { return }
        page.gauge("holdfast_disk_low", "1 when less is free than min-free-bytes", disk.isLow ? 1 : 0)
        page.gauge("holdfast_disk_free_bytes", "room on the disk of the data directory", disk.space.free)
        page.gauge("holdfast_disk_total_bytes", "size of that disk", disk.space.total)
        page.gauge("holdfast_disk_minimum_bytes", "the setting min-free-bytes", configuration.minimumFreeBytes)
    }

    private func nodeMetrics(into page: inout MetricsPage) {
        let replica = node.replica.metrics
        page.counter("holdfast_proposed_entries_total", "entries proposed as leader", replica.proposedEntries)
        page.counter("holdfast_proposed_bytes_total", "payload bytes proposed as leader", replica.proposedBytes)
        page.counter("holdfast_applied_entries_total", "entries applied", replica.appliedEntries)
        page.counter("holdfast_cold_reads_total", "reads of entries no longer in memory", replica.coldReads)
        page.counter("holdfast_damaged_entries_total", "entries found damaged", replica.damagedEntries)
        page.counter("holdfast_repaired_entries_total", "entries replaced by a peer's copy", replica.repairedEntries)
        page.counter("holdfast_scrubbed_entries_total", "entries checked in the background", replica.scrubbedEntries)
        page.counter(
            "holdfast_verified_bytes_total", "bytes of entries checked before they were sent", replica.verifiedBytes)
        page.counter("holdfast_rewritten_files_total", "damaged files written again", replica.rewrittenFiles)
        page.counter("holdfast_indexes_written_total", "indexes of sealed segments written", replica.indexesWritten)
        page.counter("holdfast_index_lookups_total", "reads of an index file", replica.indexLookUps)
        page.counter("holdfast_snapshots_written_total", "state snapshots written", replica.snapshotsWritten)
        page.counter("holdfast_outcome_queries_total", "queries about a record's outcome", replica.outcomeQueries)
        page.counter("holdfast_role_changes_total", "changes of role or leader", replica.roleChanges)
        page.counter("holdfast_refused_peers_total", "connections refused at the peer port", links.refusedConnections)
        page.counter("holdfast_refused_admin_requests_total", "wrong tokens, hosts or origins", adminRefusals.count)
        page.counter("holdfast_rejected_peer_frames_total", "undecodable frames from peers", node.rejectedFrames)
        page.counter("holdfast_lost_log_lines_total", "log lines dropped for a slow reader", logger.lostLines)
        page.counter("holdfast_left_out_log_lines_total", "lines of events that came too often", logger.leftOutLines)
        page.gauge("holdfast_connected_peers", "links to other nodes that are up", node.connectedPeers.count)
    }

    private func clientMetrics(into page: inout MetricsPage) {
        page.gauge("holdfast_unread_answer_bytes", "answers that clients have not read yet", gateways.unreadBytes)
        for (reason, count) in [
            ("silent", gateways.metrics.closedSilent), ("unread", gateways.metrics.closedUnread),
            ("host", clientListeners?.hosts.refusedConnections ?? 0),
            ("admin", adminServer?.displacedConnections ?? 0), ("login", gateways.metrics.closedBeforeLogin),
        ] {
            page.counter(
                "holdfast_dropped_connections_total", "client connections closed because of a limit", count,
                labels: "reason=\"\(reason)\"")
        }
    }

    private func amqpMetrics(into page: inout MetricsPage) {
        page.gauge(
            "holdfast_amqp_connections", "open AMQP connections to this node",
            clientListeners?.connectionCount(of: self.amqp) ?? 0)
        page.gauge(
            "holdfast_amqp_relayed_connections", "those whose bytes this node passes on to the leader",
            gateways.relayedCount)
        let amqp = amqp.metrics
        page.gauge("holdfast_amqp_sessions", "AMQP connections to all nodes that this leader serves", amqp.connections)
        page.gauge("holdfast_amqp_channels", "open channels of those connections", amqp.channels)
        page.gauge("holdfast_amqp_held_bytes", "memory that those connections hold", amqp.heldBytes)
        for (name, help, count) in [
            ("published", "messages received", amqp.published),
            ("published_bytes", "bytes of messages received", amqp.publishedBytes),
            ("unroutable", "messages that reached no queue", amqp.unroutable),
            ("refused", "messages that a full queue refused", amqp.refused),
            ("delivered", "messages sent", amqp.delivered),
            ("delivered_bytes", "bytes of messages sent", amqp.deliveredBytes),
            ("channel_errors", "channels closed because of their client", amqp.channelErrors),
            ("connection_errors", "connections closed because of their client", amqp.connectionErrors),
            ("missed_heartbeats", "connections closed for missed heartbeats", amqp.missedHeartbeats),
        ] {
            page.counter("holdfast_amqp_\(name)_total", help, count)
        }
    }

    private func transactionMetrics(into page: inout MetricsPage) {
        let kafka = kafka.metrics
        page.gauge(
            "holdfast_open_transactions", "transactions begun and not ended",
            node.replica.broker.ongoingTransactions.count)
        page.counter(
            "holdfast_committed_transactions_total", "transactions committed by this node as the leader",
            kafka.committedTransactions)
        page.counter(
            "holdfast_aborted_transactions_total", "transactions aborted by this node as the leader",
            kafka.abortedTransactions + node.replica.metrics.timedOutTransactions)
        page.counter(
            "holdfast_timed_out_transactions_total", "transactions aborted because of their timeout",
            node.replica.metrics.timedOutTransactions)
    }

    private func kafkaMetrics(into page: inout MetricsPage) {
        let kafka = kafka.metrics
        let clients = gateways.metrics
        page.gauge(
            "holdfast_kafka_connections", "open Kafka connections",
            clientListeners?.connectionCount(of: self.kafka) ?? 0)
        if let memory = clientListeners?.memory {
            page.gauge("holdfast_kafka_arriving_bytes", "large requests that are arriving", memory.usedBytes)
            page.gauge(
                "holdfast_kafka_waiting_connections", "clients whose large request waits for memory",
                memory.waitingCount)
        }
        page.counter("holdfast_kafka_requests_total", "requests received", kafka.requests)
        for (key, count) in kafka.requestsByAPI {
            page.counter(
                "holdfast_kafka_api_requests_total", "requests that decode, by API", count, labels: "api=\"\(key)\"")
        }
        page.counter("holdfast_kafka_malformed_requests_total", "requests that do not decode", kafka.malformedRequests)
        page.counter("holdfast_kafka_produced_bytes_total", "record bytes offered", kafka.producedBytes)
        page.counter("holdfast_kafka_produced_batches_total", "record batches accepted", kafka.producedBatches)
        page.counter("holdfast_kafka_produce_errors_total", "record batches refused", kafka.produceErrors)
        page.counter(
            "holdfast_kafka_refused_for_space_total", "record batches refused because disks are low on space",
            kafka.refusedForSpace)
        page.counter("holdfast_kafka_upgraded_acks_total", "acks=1 requests upgraded to quorum", kafka.upgradedAcks)
        page.counter(
            "holdfast_kafka_leader_acks_total", "acks=1 requests answered by the leader's disk alone", kafka.leaderAcks)
        page.counter(
            "holdfast_kafka_pattern_failures_total", "topics whose comparison with a subscribed pattern took too long",
            kafka.patternFailures)
        page.counter(
            "holdfast_kafka_not_enough_replicas_total", "record batches refused because too few nodes answer",
            kafka.notEnoughReplicas)
        page.counter(
            "holdfast_kafka_not_enough_replicas_after_append_total",
            "record batches stored by a majority, but by too few nodes", kafka.notEnoughReplicasAfterAppend)
        if node.replica.isLeader {
            let inTouch = node.replica.membership.votersInTouch
            page.gauge("holdfast_voters_in_touch", "voters that answer the leader, itself included", inTouch)
            page.gauge(
                "holdfast_topics_under_min_isr", "topics that refuse acks=all because too few nodes answer",
                node.replica.broker.topicCount { node.replica.membership.copiesBeyondMajority($0) > inTouch })
        }
        transactionMetrics(into: &page)
        page.gauge("holdfast_quotas", "entities with quotas", node.replica.broker.quotas.entries.count)
        page.gauge("holdfast_acls", "access rules", node.replica.broker.acls.count)
        page.counter("holdfast_kafka_refused_logins_total", "logins refused", clients.refusedLogins)
        page.counter(
            "holdfast_kafka_unauthorized_total", "operations refused by access rules", clients.refusedForRights)
        page.counter("holdfast_kafka_throttled_requests_total", "requests over a quota", clients.throttledRequests)
        page.counter(
            "holdfast_kafka_throttle_milliseconds_total", "how long connections were muted for quotas",
            clients.throttleMilliseconds)
        page.counter("holdfast_kafka_fetched_bytes_total", "record bytes sent", kafka.fetchedBytes)
        page.counter("holdfast_kafka_fetch_searches_total", "searches for the records of a fetch", kafka.fetchSearches)
        page.counter(
            "holdfast_kafka_forwarded_requests_total", "requests passed on to the leader",
            clients.forwardedRequests)
    }
}

/// Buckets of a histogram. All nodes always use the same ones, so that Prometheus can add them up.
enum HistogramScale {
    /// Durations, recorded in nanoseconds: from 1 µs to 73 minutes.
    case seconds
    /// Sizes from 63 bytes to 4 GiB, which is more than a segment.
    case bytes
    /// Counts from 1 to a million.
    case counts

    /// Bounds of the buckets, as exponents of two: for the bound n, a bucket counts the values below 2^n.
    var bits: ClosedRange<Int> {
        switch self {
        case .seconds: 10...42
        case .bytes: 6...32
        case .counts: 1...20
        }
    }

    /// Divisor that converts recorded values into the unit of the metric.
    var unit: Double { self == .seconds ? Double(Duration.seconds(1).wholeNanoseconds) : 1 }
}

/// Builds the metrics page for Prometheus. The lines HELP and TYPE appear once for each metric, before its values.
package struct MetricsPage: Sendable {
    private(set) var text = ""
    private var described = ""

    var response: HTTPResponse {
        HTTPResponse(contentType: "text/plain; version=0.0.4; charset=utf-8", body: ByteSlice(utf8: text))
    }

    package mutating func gauge(_ name: String, _ help: String, _ value: some BinaryInteger, labels: String = "") {
        line(name, "gauge", help, "\(value)", labels)
    }

    package mutating func counter(_ name: String, _ help: String, _ value: UInt64, labels: String = "") {
        line(name, "counter", help, "\(value)", labels)
    }

    /// Adds a histogram. Its buckets are cumulative: each counts all values up to its bound.
    mutating func histogram(
        _ name: String, _ help: String, _ snapshot: HistogramSnapshot, _ scale: HistogramScale
    ) {
        text += "# HELP \(name) \(help)\n# TYPE \(name) histogram\n"
        for bits in scale.bits {
            let bound = Double((UInt64(1) << bits) - 1) / scale.unit
            text += "\(name)_bucket{le=\"\(bound)\"} \(snapshot.count(below: bits))\n"
        }
        text += "\(name)_bucket{le=\"+Inf\"} \(snapshot.count)\n"
        text += "\(name)_sum \(Double(snapshot.sum) / scale.unit)\n\(name)_count \(snapshot.count)\n"
    }

    private mutating func line(_ name: String, _ type: String, _ help: String, _ value: String, _ labels: String) {
        if described != name { text += "# HELP \(name) \(help)\n# TYPE \(name) \(type)\n" }
        described = name
        text += labels.isEmpty ? "\(name) \(value)\n" : "\(name){\(labels)} \(value)\n"
    }
}
