extension Broker {
    /// A count that running clients raise, and that has a limit for the whole cluster instead of a `Resource`.
    package struct BoundedCount: Sendable {
        package let name: String
        package let used: Int
        package let limit: Int

        /// Whether nine tenths of the limit are used.
        package var isNearlyFull: Bool { used >= limit - limit / 10 }
    }

    package var boundedCounts: [BoundedCount] {
        [
            .init(name: "queue-count", used: directory.declaredQueueCount, limit: directory.limits.queues),
            .init(
                name: "internal-queues", used: directory.internalQueues.count, limit: directory.limits.internalQueues),
            .init(name: "exchange-count", used: state.routing.exchanges.count, limit: RoutingTable.maximumExchanges),
            .init(name: "binding-count", used: state.routing.bindings.count, limit: RoutingTable.maximumBindings),
            .init(name: "topic-numbers", used: Int(directory.nextNumber), limit: Int(TopicDirectory.maximumNumbers)),
            .init(name: "producer-owners", used: state.producers.owners.count, limit: ProducerRegistry.maximumOwners),
        ]
    }
}
