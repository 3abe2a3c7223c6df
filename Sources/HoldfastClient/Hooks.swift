/// An event in the client, such as a new connection or a retry. It is passed to `ClientSettings.observer`.
public struct ClientEvent: Sendable, CustomStringConvertible {
    /// Kind of an event. Later versions may add kinds.
    public struct Kind: Hashable, Sendable, CustomStringConvertible {
        /// Name of the kind, such as "retry".
        public let description: String

        /// A connection to a broker is ready.
        public static let connected = Self(description: "connected")
        /// A connection to a broker has ended.
        public static let disconnected = Self(description: "disconnected")
        /// An attempt has failed, and will be retried.
        public static let retry = Self(description: "retry")
        /// A consumer has gained or lost partitions.
        public static let rebalance = Self(description: "rebalance")
        /// A broker slows the client down.
        public static let throttled = Self(description: "throttled")
    }

    /// Kind of the event.
    public let kind: Kind
    /// Text for a log line.
    public let description: String
    /// Details by name, such as `broker`, `topic` or `group`.
    public let fields: [String: String]
}

/// Counters since the start of a client, and its present load.
public struct Statistics: Sendable {
    /// Records and messages that were delivered to a broker, and their size in bytes before compression.
    public internal(set) var recordsSent = 0, bytesSent = 0
    /// Records and messages that could not be delivered.
    public internal(set) var recordsFailed = 0
    /// Records and messages that were received from a broker, and their size in bytes.
    public internal(set) var recordsReceived = 0, bytesReceived = 0
    /// Numbers of opened connections, of retries, and of changes to a consumer's partitions.
    public internal(set) var connectionsOpened = 0, retries = 0, rebalances = 0
    /// Present size of the buffers of all producers and consumers, in bytes.
    public internal(set) var bufferedBytes = 0
    /// Consumer lag in offsets, by partition. If several consumers of this client read a partition, the largest counts.
    public internal(set) var lag: [TopicPartition: Int64] = [:]
}

/// Reads and writes headers. Its methods run in the task that sends or receives, so they see task-local values.
public protocol Interceptor: Sendable {
    /// Runs before a record or message is buffered. `destination` is a topic, a queue or an exchange.
    func willSend(headers: inout [Header], to destination: String)
    /// Runs before the application receives a record or message. `source` is a topic or a queue.
    func didReceive(headers: [Header], from source: String)
}

extension Interceptor {
    /// Leaves the headers as they are.
    public func willSend(headers: inout [Header], to destination: String) {}
    /// Ignores the headers.
    public func didReceive(headers: [Header], from source: String) {}
}
