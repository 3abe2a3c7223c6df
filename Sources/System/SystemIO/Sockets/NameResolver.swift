/// Resolves host names for an event loop. Each lookup gets its own thread, so that a slow one delays no other lookup.
final class NameResolver {
    private struct Resolution: Sendable {
        let id: UInt64
        let result: Result<SocketAddress, SystemError>
    }

    private let resolutions: Mailbox<Resolution>
    private let pending = PendingLookups()

    private final class PendingLookups {
        var callbacks: [UInt64: (Result<SocketAddress, SystemError>) -> Void] = [:]
        var nextID: UInt64 = 1
    }

    init(loop: EventLoop) {
        let pending = pending
        resolutions = loop.makeMailbox { (resolutions: [Resolution]) in
            for resolution in resolutions { pending.callbacks.removeValue(forKey: resolution.id)?(resolution.result) }
        }
    }

    /// Resolves `host` and calls `done` on the loop: at once for an address literal, otherwise later.
    func resolve(
        host: String, port: UInt16, _ done: @escaping (Result<SocketAddress, SystemError>) -> Void
    ) {
        if let literal = SocketAddress.literal(host, port) { return done(.success(literal)) }
        let id = pending.nextID
        let resolutions = resolutions
        pending.nextID += 1
        pending.callbacks[id] = done
        do throws(SystemError) {
            // No `join` is needed: the thread ends by itself and does not refer to the event loop.
            _ = try WorkerThread("resolver") { resolutions.post(Resolution(id: id, result: Self.lookUp(host, port))) }
        } catch {
            pending.callbacks[id] = nil
            done(.failure(error))
        }
    }

    private static func lookUp(_ host: String, _ port: UInt16) -> Result<SocketAddress, SystemError> {
        do throws(SystemError) {
            return .success(try SocketAddress(host: host, port: port))
        } catch {
            return .failure(error)
        }
    }
}
