import HoldfastCSystem
import Synchronization

/// Name resolution with a time limit, on its own thread: a resolver can take many seconds and cannot be interrupted.
final class NameQuestion: Sendable {
    private let answer = Mutex<Result<SocketAddress, SystemError>?>(nil)
    /// Eventfd that becomes readable when the answer has arrived.
    private let bell: Int32

    private init(host: String, port: UInt16) throws(SystemError) {
        bell = holdfast_eventfd()
        if bell < 0 { throw SystemError("creating an eventfd", errno: -bell) }
        // The thread keeps this object alive until it ends, even if the caller has stopped waiting.
        _ = try WorkerThread("resolver") { [self] in
            let found: Result<SocketAddress, SystemError>
            do throws(SystemError) {
                found = .success(try SocketAddress(host: host, port: port))
            } catch {
                found = .failure(error)
            }
            answer.withLock { $0 = found }
            _ = holdfast_eventfd_add(bell)
        }
    }

    deinit {
        if bell >= 0 { holdfast_close(bell) }
    }

    /// Resolves `host`. Returns nil if there is no answer within the given number of milliseconds.
    static func ask(host: String, port: UInt16, milliseconds: Int) throws(SystemError) -> SocketAddress? {
        if let literal = SocketAddress.literal(host, port) { return literal }
        let question = try NameQuestion(host: host, port: port)
        let result = holdfast_poll_one(question.bell, HOLDFAST_READABLE, Int32(clamping: max(milliseconds, 1)))
        if result < 0 { throw SystemError("resolving", hostAndPort(host, port), errno: -result) }
        return try question.answer.withLock { $0 }?.get()
    }
}
