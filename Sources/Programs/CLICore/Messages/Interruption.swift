import Glibc
import HoldfastBytes
import HoldfastClient
import HoldfastSystemIO
import Synchronization

enum Interruption {
    private final class Flag: Sendable {
        let value = Atomic(false)
    }

    private static let received = Semaphore()
    private static let flag = Flag()

    /// Whether a signal has begun the shutdown.
    static var isReceived: Bool { flag.value.load(ordering: .sequentiallyConsistent) }

    /// Lets Ctrl-C and SIGTERM end the client's loops, so that it commits and leaves its group. A second signal ends
    /// the process at once.
    static func shutDown(_ client: Holdfast) throws {
        try watch { client.runtime.beginShutdown(within: .seconds(5)) }
    }

    /// Makes Ctrl-C and SIGTERM set `isReceived` and call `onSignal`. The command then has ten seconds to end.
    static func watch(_ onSignal: @escaping @Sendable () -> Void) throws {
        _ = try WorkerThread("signals") { [received] in
            received.wait()
            for number in [SIGINT, SIGTERM] { signal(number, SIG_DFL) }
            flag.value.store(true, ordering: .sequentiallyConsistent)
            onSignal()
            // The command may be blocked by the reader of its output.
            SystemClock.sleep(for: .seconds(10))
            exitProcess(code: 1)
        }
        for number in [SIGINT, SIGTERM] { signal(number) { _ in Interruption.received.signal() } }
    }
}
