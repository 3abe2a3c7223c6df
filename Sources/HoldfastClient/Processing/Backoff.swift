import HoldfastBytes

/// Pause of `process` after an error of its handler. It doubles with each further error, and has random jitter.
public struct Backoff: Hashable, Sendable {
    /// Pause after the first error.
    public var initial: Swift.Duration
    /// Limit at which the pause stops doubling.
    public var maximum: Swift.Duration

    /// Makes a backoff that grows from `initial` to `maximum`.
    public init(initial: Swift.Duration = .seconds(1), maximum: Swift.Duration = .seconds(10)) {
        self.initial = initial
        self.maximum = maximum
    }
}
