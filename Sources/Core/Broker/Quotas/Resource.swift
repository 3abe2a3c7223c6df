/// A table that clients can fill. Each has a limit, of which a user gets a quota (`ResourceLimits`).
package enum Resource: UInt8, CaseIterable, Sendable {
    case topics, groupTopics, partitions, groups, groupSettings, producerIDs, producerStates, transactions
    case subscriptions, subscribedPartitions, queues, routing, deduplication
    case deletedTopics, queueGaps, evictedTransactions
    case groupMembers, halfMessages, locks, pendingTakes, transactionRoutes, patternMatches
    case shareSessions, heartbeats, producerGroups, pulls, takeMemory, pendingOffsets, offsetWaiters
    case sendBacks, renewals
    case largeRequests, pendingRequests, proxyMemory, amqpMemory, unreadResponses, unsettled, metadata, grpcRequests

    package enum Unit: String, Sendable {
        case count, bytes
    }

    /// Place of a table.
    package enum Scope: String, Sendable {
        /// The table is in the replicated state. The leader's limit holds.
        case cluster
        /// The table is in the leader's memory.
        case leader
        /// Each node has a table for its own clients.
        case node
    }

    package struct Definition: Sendable {
        /// Name in metrics, in the admin API and in the handbook.
        package let name: String
        package let scope: Scope
        package let unit: Unit
        package let defaultLimit: Int
        /// Things that are counted, in the plural. Errors and the handbook use the text.
        package let contents: String
        /// Name of the setting that changes the limit; nil if the limit is fixed.
        package var setting: String?
    }

    package var definition: Definition {
        func count(_ name: String, per scope: Scope, _ limit: Int, _ contents: String) -> Definition {
            Definition(name: name, scope: scope, unit: .count, defaultLimit: limit, contents: contents)
        }
        func memory(_ name: String, _ scope: Scope, mebibytes: Int, _ contents: String, setting: String? = nil)
            -> Definition
        {
            Definition(
                name: name, scope: scope, unit: .bytes, defaultLimit: mebibytes << 20, contents: contents,
                setting: setting)
        }
        return switch self {
        case .topics: count("topics", per: .cluster, 100_000, "topics")
        case .groupTopics:
            count("group-topics", per: .cluster, 50_000, "topics for the retries and dead letters of groups")
        case .partitions: count("partitions", per: .cluster, 200_000, "partitions")
        case .groups: memory("groups", .cluster, mebibytes: 256, "groups with their members, offsets and locks")
        case .groupSettings: count("group-settings", per: .cluster, 10_000, "groups with settings")
        case .producerIDs: count("producer-ids", per: .cluster, 10_000_000, "unexpired producer ids")
        case .producerStates: memory("producer-states", .cluster, mebibytes: 640, "states of producers in partitions")
        case .transactions: memory("transactions", .cluster, mebibytes: 128, "transactional ids and their transactions")
        case .evictedTransactions:
            count("evicted-transactions", per: .cluster, 5_000_000, "idle transactional ids in compact form")
        case .subscriptions: count("subscriptions", per: .cluster, 100_000, "subscriptions")
        case .subscribedPartitions:
            count("subscribed-partitions", per: .cluster, 500_000, "partitions in subscriptions")
        case .queues: memory("queues", .cluster, mebibytes: 512, "queues")
        case .routing: memory("routing", .cluster, mebibytes: 256, "exchanges and bindings")
        case .deduplication: memory("deduplication", .cluster, mebibytes: 256, "message ids", setting: "dedup-bytes")
        case .deletedTopics: count("deleted-topics", per: .cluster, 500_000, "names of recently deleted topics")
        case .queueGaps: memory("queue-gaps", .cluster, mebibytes: 256, "gaps between acknowledged messages of queues")
        case .groupMembers:
            memory("group-members", .leader, mebibytes: 256, "members of classic groups and share groups")
        case .halfMessages: count("half-messages", per: .leader, 200_000, "open half messages")
        case .locks: count("locks", per: .leader, 100_000, "locks of partitions")
        case .pendingTakes: count("pending-takes", per: .leader, 100_000, "consumers that wait at a subscription")
        case .transactionRoutes:
            memory("transaction-routes", .leader, mebibytes: 256, "routes of open AMQP transactions")
        case .patternMatches:
            memory("pattern-matches", .leader, mebibytes: 256, "patterns of consumers and their topics")
        case .shareSessions: count("share-sessions", per: .node, 500_000, "partitions in share sessions")
        case .heartbeats: memory("heartbeats", .node, mebibytes: 32, "heartbeats of RocketMQ clients")
        case .producerGroups: count("producer-groups", per: .node, 20_000, "RocketMQ producer groups")
        case .pulls: count("pulls", per: .node, 100_000, "pulls without a response")
        case .takeMemory: memory("take-memory", .node, mebibytes: 32, "waiting POP and gRPC consumers")
        case .pendingOffsets:
            count("pending-offsets", per: .node, 100_000, "RocketMQ offsets on their way to the leader")
        case .offsetWaiters:
            count("offset-waiters", per: .node, 100_000, "RocketMQ requests waiting for their offsets")
        case .sendBacks: count("send-backs", per: .node, 80_000, "send-backs that are not stored yet")
        case .renewals: count("renewals", per: .node, 400_000, "messages in unfinished batches of gRPC push consumers")
        case .largeRequests:
            memory(
                "large-requests", .node, mebibytes: 256, "large requests that arrive or wait for their turn",
                setting: "arriving-request-bytes")
        case .pendingRequests: memory("pending-requests", .node, mebibytes: 320, "pending RocketMQ requests")
        case .proxyMemory: memory("proxy-memory", .node, mebibytes: 128, "sends and calls on their way to the leader")
        case .amqpMemory:
            memory("amqp-memory", .node, mebibytes: 256, "AMQP channels with their messages and consumers")
        case .unreadResponses:
            memory(
                "unread-answers", .node, mebibytes: 256, "unread answers beyond 64 KiB of each connection",
                setting: "unread-answer-bytes")
        case .unsettled: count("unsettled", per: .leader, 2_000_000, "unsettled messages of subscriptions")
        case .metadata: memory("metadata", .cluster, mebibytes: 60, "topics and queues in Kafka's Metadata response")
        case .grpcRequests:
            memory(
                "grpc-requests", .node, mebibytes: 256, "incomplete gRPC requests", setting: "arriving-request-bytes")
        }
    }
}
