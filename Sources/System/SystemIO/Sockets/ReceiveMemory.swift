import HoldfastBytes

/// The part of a `ReceiveMemory` that a connection may use, together with the other connections of its user.
package protocol ReceiveQuota: AnyObject {
    /// Whether a frame of `bytes` may begin. Call `ReceiveMemory.proceed` when this may have become true.
    func hasRoom(for bytes: Int) -> Bool
    /// Reports the size of the frame that is arriving; 0 when it has ended.
    func setArriving(_ bytes: Int)
}

/// Shared memory budget for incoming frames that are larger than a connection's receive buffer. A connection stops
/// reading while it waits for memory. For the event-loop thread only.
package final class ReceiveMemory {
    /// Whether the node is overloaded. Large frames then wait even if there is memory. Call `proceed` afterwards.
    package var isOverloaded: () -> Bool = { false }

    private let loop: EventLoop
    private let limit: Int
    private let frameTimeout: Duration
    /// Total size of the frames that are arriving, in bytes.
    package private(set) var usedBytes = 0
    private var arriving: [UInt64: Claim] = [:]
    /// Frames that wait for memory, in order of arrival.
    private var waiting: [Claim] = []
    private var timer: TimerID?

    private struct Claim {
        let connection: Connection
        let bytes: Int
        /// Time at which the memory was granted.
        var since = Instant.zero

        var isWithinQuota: Bool { connection.receiveQuota?.hasRoom(for: bytes) ?? true }
    }

    /// Creates a budget of `limit` bytes. A larger frame is received only while no other frame is arriving. While
    /// connections wait for memory, each frame must arrive within `frameTimeout` (default: Kafka's
    /// `request.timeout.ms`).
    package init(loop: EventLoop, limit: Int, frameTimeout: Duration = .seconds(30)) {
        self.loop = loop
        self.limit = limit
        self.frameTimeout = frameTimeout
    }

    package var waitingCount: Int { waiting.count }

    /// Grants memory to pending frames, in order, while there is enough. A frame above its quota is passed over.
    package func proceed() {
        while let index = waiting.firstIndex(where: \.isWithinQuota), hasCapacity(waiting[index].bytes) {
            let next = waiting.remove(at: index)
            grant(next)
            next.connection.memoryArrived()
        }
    }

    /// Claims memory for a frame. If it returns false, the connection must wait for `memoryArrived`.
    func claim(_ bytes: Int, for connection: Connection) -> Bool {
        let claim = Claim(connection: connection, bytes: bytes)
        if claim.isWithinQuota, hasCapacity(bytes), !waiting.contains(where: \.isWithinQuota) {
            grant(claim)
            return true
        }
        waiting.append(claim)
        scheduleTimeoutCheck()
        return false
    }

    /// Releases the memory of a frame that has arrived or will never arrive, or stops waiting for memory.
    func release(_ connection: Connection) {
        if let claim = arriving.removeValue(forKey: connection.id) {
            usedBytes -= claim.bytes
            connection.receiveQuota?.setArriving(0)
        } else {
            waiting.removeAll { $0.connection === connection }
        }
        proceed()
    }

    private func hasCapacity(_ bytes: Int) -> Bool {
        !isOverloaded() && (arriving.isEmpty || usedBytes + bytes <= limit)
    }

    private func grant(_ claim: Claim) {
        usedBytes += claim.bytes
        claim.connection.receiveQuota?.setArriving(claim.bytes)
        arriving[claim.connection.id] = Claim(
            connection: claim.connection, bytes: claim.bytes, since: loop.now)
    }

    /// Schedules a check for frames that take too long, while other connections wait.
    private func scheduleTimeoutCheck() {
        guard timer == nil, !waiting.isEmpty else { return }
        let oldest = arriving.values.map(\.since).min() ?? loop.now
        let end = max(oldest + frameTimeout, loop.now + frameTimeout / 10)
        timer = loop.schedule(after: end - loop.now) { [weak self] in
            self?.timer = nil
            self?.closeOverdue()
            self?.scheduleTimeoutCheck()
        }
    }

    /// Closes connections whose frames take too long, oldest first, as long as others wait.
    private func closeOverdue() {
        let now = loop.now
        // Closing a connection does not help while the node is overloaded: pending frames would not get its memory.
        while !waiting.isEmpty, !isOverloaded(), let oldest = arriving.values.min(by: { $0.since < $1.since }),
            oldest.since + frameTimeout <= now
        {
            let seconds = (now - oldest.since).wholeSeconds
            oldest.connection.close(
                .closedLocally(
                    "\(oldest.bytes) bytes had not arrived after \(seconds) s, while others were waiting for memory"))
        }
    }
}
