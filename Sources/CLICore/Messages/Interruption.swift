import Glibc
import HoldfastBytes
import HoldfastClient
import HoldfastSystemIO

enum Interruption {
    private static let received = Semaphore()

    /// Lets Ctrl-C and SIGTERM end the client's loops, so that it commits and leaves its group. A second signal ends
    /// the process at once.
    static func shutDown(_ client: Holdfast) throws {
        _ = try WorkerThread("signals") { [received] in
            received.wait()
            for number in [SIGINT, SIGTERM] { signal(number, SIG_DFL) }
            Task { await client.shutdown(within: .seconds(5)) }
            // The command may be blocked by the reader of its output.
            SystemClock.sleep(for: .seconds(10))
            endProcess(code: 1)
        }
        for number in [SIGINT, SIGTERM] { signal(number) { _ in Interruption.received.signal() } }
    }
}
