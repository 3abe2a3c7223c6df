extension Holdfast {
    /// Joins a consumer group, and runs `handler` for up to `concurrency` records at a time.
    ///
    /// Records with the same partition and key run one after another, in order. Other records may pass each other if
    /// `concurrency` is above 1.
    ///
    /// A return makes the record done, unless the task is cancelled by then. An error goes to the observer, and the
    /// record runs again after the pause of `backoff`, without a limit. A commit never passes a record that is not
    /// done. So the done records behind it can arrive again, too.
    ///
    /// A partition moves to another member after its running handlers have ended. See `consume` for the parameters.
    /// - Throws: `invalidArgument` if `concurrency` is out of range, and the `HoldfastError`s of `consume`.
    public func process(
        _ topics: [String], group: String, from: ReadStart = .earliest, until: ReadEnd = .never, concurrency: Int = 1,
        backoff: Backoff = Backoff(), settings: ConsumerSettings = ConsumerSettings(),
        @_inheritActorContext _ handler: @escaping @Sendable (ConsumedRecord) async throws -> Void
    ) async throws {
        let processor = try Processor(runtime, concurrency: concurrency, backoff, handler)
        let lanes = RecordLanes(processor, maximumBytes: settings.bufferBytes)
        try await consume(
            topics, group: group, from: from, until: until, settings: settings,
            onRevoked: { while lanes.isRunning(anyOf: $0) { try await lanes.waitForChange() } }
        ) { try await lanes.run($0) }
    }
}
