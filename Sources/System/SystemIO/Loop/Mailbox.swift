import Synchronization

/// Queue of messages from any thread to one event loop. It needs no size limit: each message is either the result of
/// the loop's own request or a new connection, and both are limited elsewhere.
package final class Mailbox<Message: Sendable>: Sendable {
    private let queue = Mutex<[Message]>([])
    private let waker: Waker
    let signal = MailSignal()

    init(waker: Waker) { self.waker = waker }

    package func post(_ message: Message) {
        queue.withLock { $0.append(message) }
        signal.raise()
        waker.wake()
    }

    /// Posts several messages, but wakes the event loop only once.
    package func post(contentsOf messages: [Message]) {
        guard !messages.isEmpty else { return }
        queue.withLock { $0.append(contentsOf: messages) }
        signal.raise()
        waker.wake()
    }

    func take() -> [Message] {
        queue.withLock { messages in
            guard !messages.isEmpty else { return [] }
            let taken = messages
            messages = []
            return taken
        }
    }
}

/// Tells the event loop which mailboxes have messages, so that it need not lock the others.
final class MailSignal: Sendable {
    private let isRaised = Atomic<Bool>(false)

    func raise() { isRaised.store(true, ordering: .sequentiallyConsistent) }

    /// Returns whether `raise` was called since the last call.
    func take() -> Bool { isRaised.exchange(false, ordering: .sequentiallyConsistent) }
}
