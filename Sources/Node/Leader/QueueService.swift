import HoldfastBroker

/// The queues, as the node sees them. A leader has one service for its term. The module `Queues` implements it.
package protocol QueueService: AnyObject {
    /// Size of the messages that are accepted and not in the log yet, in bytes.
    var openBytes: Int { get }
    /// Timestamp for new messages, in milliseconds since 1970.
    var arrivalTime: Int64 { get }
    /// Whether the queue with this partition takes another batch of records from a producer.
    func takesRecords(at key: PartitionKey) -> Bool

    func tick()
    /// Answers clients, delivers messages and proposes the entry of this turn of the event loop.
    func endTurn()
    /// Begins the next turn of the event loop, and returns the work of the last one.
    func renewBudget() -> TurnWork
    /// Proposes all pending changes, because leadership is about to be transferred.
    func flush()
    /// Called before the leader appends a command, whoever has proposed it.
    func willPropose(_ command: Command)
    func onApplied(_ changes: BrokerChanges)
    /// Ends the service with the term. With `answers`, waiting clients are told.
    func close(answers: Bool)
}

package protocol QueueServiceFactory: AnyObject {
    /// Makes the service for a new term. `time` is the first `arrivalTime`; the clocks of a majority agree with it.
    func makeService(_ replica: Replica, _ leader: Leader, time: Int64) -> any QueueService
}
