import HoldfastAccess
import HoldfastBroker
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastKafkaWire
import HoldfastNode
import HoldfastOperations

/// Kafka's part of `/metrics` and of the admin API. Names and ids are those that Kafka clients see.
extension KafkaGateway {
    /// The node's own view. The port that serves a report checks the permissions of its caller.
    private var view: BrokerView { hub.authorizer.nodePermissions.view }

    package var totalTraffic: Traffic { traffic.total }
    package func traffic(ofTopic number: UInt32) -> Traffic { traffic[number] }

    package func details(of topic: Topic) -> TopicDetails? {
        ("\(KafkaUUID(topic.id))", topic.name == OffsetsPublisher.topic)
    }

    package func settings(of topic: Topic) -> [TopicSettingReport] {
        TopicConfig.all(overrides: hub.replica.ownSettings(of: topic), brokers: view.brokerConfigs).map {
            let fallback = $0.candidates[$0.source == .topic ? 1 : 0].value
            return ($0.definition.name, $0.value, fallback, $0.definition.documentation)
        }
    }

    package var replicaPlacement: ReplicaPlacement? {
        let replicas = Replicas(self)
        return (replicas.leader < 0 ? nil : replicas.leader, replicas.leaderEpoch, replicas.all, replicas.inSync)
    }

    /// Partitions that a classic member was given; none if the member is not a Kafka consumer.
    package func partitions(inAssignment bytes: ByteSlice) -> [PartitionKey] {
        do {
            return coordinator.catalog.keys(try ConsumerProtocolAssignment(from: bytes).partitions)
        } catch {
            return []
        }
    }

    /// Kafka's name for the state of a group. Only the leader knows of rebalances; other nodes report "Empty" or
    /// "Stable".
    package func state(of group: ConsumerGroup) -> ByteString? {
        coordinator.active(group.name)?.stateName ?? (group.memberCount == 0 ? "Empty" : "Stable")
    }

    package func report(to page: inout MetricsPage, listeners: ListenerMetrics) {
        for (name, help, value) in [
            ("connections", "open Kafka connections", listeners.connections),
            ("arriving_bytes", "memory used by large requests that are still arriving", listeners.arrivingBytes),
            ("waiting_connections", "connections blocked on memory for a large request", listeners.waitingConnections),
            ("fetch_sessions", "open fetch sessions", fetchSessions.count),
            ("fetch_session_partitions", "partitions in all fetch sessions", fetchSessions.partitionCount),
            ("share_members", "members of share groups", coordinator.shareGroups.memberCount),
            ("share_sessions", "open share sessions", shareSessions.count),
            ("share_session_partitions", "partitions in all share sessions", shareSessions.partitionCount),
        ] {
            page.gauge("holdfast_kafka_\(name)", help, value)
        }
        for (key, count) in metrics.requestsByAPI {
            page.counter(
                "holdfast_kafka_api_requests_total", "well-formed requests, by API", count, labels: "api=\"\(key)\"")
        }
        for (name, help, count) in counters { page.counter("holdfast_kafka_\(name)_total", help, count) }
        reportTransactions(to: &page)
    }

    private var counters: [(name: ByteString, help: String, count: UInt64)] {
        [
            ("requests", "requests received", metrics.requests),
            ("malformed_requests", "requests that could not be decoded", metrics.malformedRequests),
            ("oversized_responses", "requests whose response would be too large", metrics.oversizedResponses),
            ("deferred_turns", "event loop iterations that deferred work on long requests", hub.scans.exhaustedTurns),
            ("produced_bytes", "record bytes received from producers", metrics.producedBytes),
            ("produced_batches", "record batches accepted", metrics.producedBatches),
            ("produce_errors", "record batches rejected", metrics.produceErrors),
            ("refused_for_space", "record batches rejected because of low disk space", metrics.refusedForSpace),
            ("upgraded_acks", "acks=1 requests upgraded to a quorum acknowledgement", metrics.upgradedAcks),
            ("leader_acks", "acks=1 requests acknowledged by the leader alone", metrics.leaderAcks),
            ("pattern_failures", "subscription pattern matches that took too long", metrics.patternFailures),
            ("incomplete_assignments", "assignments that omitted topics of a group", metrics.incompleteAssignments),
            ("not_enough_replicas", "record batches rejected for too few reachable nodes", metrics.notEnoughReplicas),
            (
                "not_enough_replicas_after_append", "record batches on a majority, but below min.insync.replicas",
                metrics.notEnoughReplicasAfterAppend
            ),
            ("failed_authentications", "failed authentication attempts", hub.metrics.failedAuthentications),
            ("unauthorized", "operations denied by ACLs", hub.authorizer.refusalCount),
            ("throttled_requests", "requests that exceeded a rate quota", hub.metrics.throttledRequests),
            ("throttle_milliseconds", "total time that clients were throttled", hub.metrics.throttleMilliseconds),
            ("fetched_bytes", "record bytes sent to consumers", metrics.fetchedBytes),
            ("fetch_searches", "record lookups for fetches", metrics.fetchSearches),
            ("fetch_searched_partitions", "partitions searched for fetches", metrics.searchedPartitions),
            ("incremental_fetches", "fetches that continued a fetch session", metrics.incrementalFetches),
            ("declined_fetch_sessions", "fetch sessions declined by a full cache", metrics.declinedFetchSessions),
            ("evicted_fetch_sessions", "fetch sessions evicted from the cache", metrics.evictedFetchSessions),
            ("refused_share_acks", "partitions whose acknowledgements failed", metrics.refusedShareAcknowledgements),
            ("fetch_redirects", "partitions whose consumer was sent to another node", metrics.fetchRedirects),
            ("follower_fetched_bytes", "record bytes sent to consumers as a follower", metrics.followerFetchedBytes),
            ("forwarded_requests", "requests forwarded to the leader", hub.metrics.forwardedRequests),
        ]
    }

    private func reportTransactions(to page: inout MetricsPage) {
        let timedOut = replica.brokerMetrics.timedOutTransactions
        page.gauge("holdfast_open_transactions", "transactions in progress", view.ongoingTransactions.count)
        page.counter(
            "holdfast_committed_transactions_total", "transactions committed by this node as the leader",
            metrics.committedTransactions)
        page.counter(
            "holdfast_aborted_transactions_total", "transactions aborted by this node as the leader",
            metrics.abortedTransactions + timedOut)
        page.counter("holdfast_timed_out_transactions_total", "transactions aborted after a timeout", timedOut)
        page.counter(
            "holdfast_evicted_transactional_ids_total", "idle transactional ids evicted by a resource limit",
            replica.brokerMetrics.evictedTransactionalIDs)
    }
}
