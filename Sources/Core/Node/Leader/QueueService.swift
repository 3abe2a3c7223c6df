import HoldfastBroker

/// Interface through which the node runs the queues. A leader has one service for its term. The module `Queues`
/// implements the service.
package protocol QueueService: AnyObject {
    /// Size of the messages that are accepted and not in the log yet, in bytes.
    var openBytes: Int { get }
    /// Whether the queue that is stored in partition `key` has room for another batch from a producer.
    func takesRecords(at key: PartitionKey, isTransactional: Bool) -> Bool
    /// Called before retention deletes the records before `offset`. Returns the offset up to which it may do so now.
    func prepareRetention(at key: PartitionKey, before offset: Int64) -> Int64
    /// Drops the spare messages that are too old, or do not fit into `room` bytes. `queues` are all that have had any.
    func limitSpareMessages(of queues: [SpareQueue], to room: Int64)

    func tick()
    /// Responds to clients, delivers messages and proposes the entry of this turn of the event loop.
    func endTurn()
    /// Resets the work budget for the next turn of the event loop. Returns the work done in the last turn.
    func renewBudget() -> TurnWork
    /// Proposes all pending changes, for example because leadership is about to be transferred.
    func flush()
    /// Called before the leader appends a command, whoever has proposed it.
    func willPropose(_ command: Command)
    func onApplied(_ changes: BrokerChanges)
    /// Stops the service at the end of the term. If `notifiesWaiters` is true, waiting clients get a response.
    func close(notifiesWaiters: Bool)
}

package protocol QueueServiceFactory: AnyObject {
    /// Makes the service for a new term.
    func makeService(_ replica: Replica, _ leader: Leader) -> any QueueService
}
