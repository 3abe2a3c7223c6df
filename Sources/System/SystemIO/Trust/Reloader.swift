import HoldfastBytes

/// Reloads the cluster key and all `TLSContext`s of the process when their files change. Its own thread reads them.
package final class Reloader {
    private static let interval = Duration.milliseconds(500)

    private let keys: KeyRing?
    private let requests: Mailbox<Void>

    /// Starts a thread, which runs until the process exits.
    package init(keys: KeyRing?, logger: LineLogger) throws(SystemError) {
        self.keys = keys
        let check: @Sendable (Bool) -> Void = { isForced in
            keys?.reload(isForced: isForced, logger)
            for context in TLSContext.all { context.reload(isForced: isForced, logger) }
        }
        // After its start, only the new thread uses this loop.
        nonisolated(unsafe) let loop = try EventLoop()
        requests = loop.makeMailbox { _ in check(true) }
        func poll() {
            loop.schedule(after: Self.interval) {
                check(false)
                poll()
            }
        }
        poll()
        _ = try WorkerThread("reload") { loop.run() }
    }

    /// Reloads all files soon, even if they seem unchanged.
    package func reloadAll() { requests.post(()) }

    /// Reasons why changed files are not in use.
    package var problems: [String] {
        Set((TLSContext.all.map(\.files) + [keys?.source?.files]).compactMap { $0?.problem }).sorted()
    }

    /// The certificates in use, one for each setting and file.
    package var certificates: [CertificateValidity] {
        var seen: Set<[String]> = []
        return TLSContext.all.flatMap(\.certificates).filter { seen.insert([$0.setting, $0.file]).inserted }
    }
}
