/// A client of one Holdfast or Kafka cluster. Make one for the application, and share it among all tasks.
///
/// The client connects when it is first used. It has one thread of its own, and never blocks Swift's thread pool.
public final class Holdfast: Sendable {
    package let runtime: ClientRuntime
    /// Administers topics, groups, users, access rules and rate quotas.
    public let admin: Admin
    let queues: QueueClients

    /// Checks the settings and reads the files that they name. Throws `invalidArgument` if one is unusable.
    public convenience init(_ settings: ClientSettings) throws(HoldfastError) {
        self.init(try ClientRuntime(settings, network: SocketNetwork(tls: settings.tls)))
    }

    init(_ runtime: ClientRuntime) {
        self.runtime = runtime
        admin = Admin(runtime)
        queues = QueueClients(runtime)
    }

    /// Returns a new producer. Keep it: each producer has its own buffer and connections.
    public func producer(acks: Acknowledgement = .quorum) -> Producer { producer(ProducerSettings(acks: acks)) }

    /// Returns a new producer with these settings. Keep it: each producer has its own buffer and connections.
    public func producer(_ settings: ProducerSettings) -> Producer { Producer(runtime, settings) }

    /// Returns a producer of transactions (KIP-98). Its first transaction fences earlier transactors with this id.
    /// - Parameter timeout: time after which the cluster aborts an open transaction.
    public func transactor(
        id: String, timeout: Duration = .seconds(60), settings: ProducerSettings = ProducerSettings()
    ) -> Transactor {
        Transactor(runtime, id: id, timeout: timeout, settings)
    }

    /// Counters and lag. After the shutdown, it returns the last values.
    public func statistics() async -> Statistics { await runtime.statistics() }

    /// Waits until the task is cancelled or the client is shut down, and then shuts down. The client works without it.
    /// Throws as `shutdown` does.
    public func run(shutdownWithin limit: Duration = .seconds(10)) async throws(HoldfastError) {
        await runtime.waitForEnd(ignoringCancellation: false)
        try await shutdown(within: limit)
    }

    /// Refuses new sends, delivers the buffered records, ends all loops, commits, and leaves all groups. Work that is
    /// not done within `limit` fails with `shutDown`. The call ignores cancellation, and may be repeated.
    ///
    /// Throws if a record from `enqueue` has failed, now or earlier, and neither `flush` nor its receipt has reported
    /// that. The error has the number of these records, and the last one's cause. The client has ended in any case.
    public func shutdown(within limit: Duration = .seconds(10)) async throws(HoldfastError) {
        runtime.beginShutdown(within: limit)
        await runtime.waitForEnd(ignoringCancellation: true)
        try runtime.failures.check()
    }
}
