import HoldfastBytes

/// Name of an internal queue in which delayed messages wait: "delay-SECONDS", or "delay-SECONDS/USER". Each sender has
/// queues of its own, so that its backlog makes no other user's messages late. The log stores the names.
package struct DelayQueueName {
    private static let prefix: ByteString = "delay-"
    /// Longest user name that fits into the name of a queue, in bytes.
    fileprivate static let maximumUserLength = 240

    /// All waits that `InternalQueueName.delay` chooses, in seconds.
    static let allWaits = [(59, TimeUnit.seconds), (59, .minutes), (24, .hours)].flatMap { count, unit in
        (1...count).map { UInt32($0.converted(from: unit, to: .seconds)) }
    }

    /// Longest time that a message stays in the queue.
    package let seconds: UInt32
    /// Owner of the queue; empty for the operator.
    let user: ByteString

    fileprivate init(seconds: UInt32, user: ByteString) { (self.seconds, self.user) = (seconds, user) }

    /// Parses the name of an internal queue; nil if it is no delay queue.
    package init?(_ name: ByteString) {
        guard name.hasPrefix(Self.prefix) else { return nil }
        let rest = name.dropFirst(Self.prefix.count)
        guard let digits = rest.split(separator: "/").first, let seconds = UInt32(digits) else { return nil }
        self.init(seconds: seconds, user: rest.dropFirst(digits.count + 1))
    }

    fileprivate var text: ByteString { user.isEmpty ? "\(Self.prefix)\(seconds)" : "\(Self.prefix)\(seconds)/\(user)" }
}

extension TopicDirectory {
    /// Name of an owner's delay queue. An owner for which there is no room shares the operator's queue.
    func delayQueue(seconds: UInt32, of owner: Principal) -> ByteString {
        if owner.name.count <= DelayQueueName.maximumUserLength {
            let own = DelayQueueName(seconds: seconds, user: owner.name).text
            if internalQueues.count < limits.ownDelayQueues || number(ofInternalQueue: own) != nil { return own }
        }
        return DelayQueueName(seconds: seconds, user: "").text
    }
}

extension Broker {
    /// Name of an owner's delay queue, which need not exist yet.
    package func delayQueue(seconds: UInt32, of owner: Principal) -> ByteString {
        directory.delayQueue(seconds: seconds, of: owner)
    }
}
