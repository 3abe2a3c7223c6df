/// Resolves names for an event loop. Each name gets its own thread, so that a slow answer does not delay the others.
final class NameResolver {
    private struct Answer: Sendable {
        let id: UInt64
        let result: Result<SocketAddress, SystemError>
    }

    private let answers: Mailbox<Answer>
    private let waiting = Waiting()

    private final class Waiting {
        var callbacks: [UInt64: (Result<SocketAddress, SystemError>) -> Void] = [:]
        var nextID: UInt64 = 1
    }

    init(loop: EventLoop) {
        let waiting = waiting
        answers = loop.makeMailbox { (answers: [Answer]) in
            for answer in answers { waiting.callbacks.removeValue(forKey: answer.id)?(answer.result) }
        }
    }

    /// Resolves `host` and calls `done` on the loop: at once for an address literal, otherwise later.
    func resolve(
        host: String, port: UInt16, _ done: @escaping (Result<SocketAddress, SystemError>) -> Void
    ) {
        if let literal = SocketAddress.literal(host, port) { return done(.success(literal)) }
        let (id, answers) = (waiting.nextID, answers)
        waiting.nextID += 1
        waiting.callbacks[id] = done
        do throws(SystemError) {
            // No `join` is needed: the thread ends by itself and does not refer to the event loop.
            _ = try WorkerThread("resolver") { answers.post(Answer(id: id, result: Self.ask(host, port))) }
        } catch {
            waiting.callbacks[id] = nil
            done(.failure(error))
        }
    }

    private static func ask(_ host: String, _ port: UInt16) -> Result<SocketAddress, SystemError> {
        do throws(SystemError) {
            return .success(try SocketAddress(host: host, port: port))
        } catch {
            return .failure(error)
        }
    }
}
