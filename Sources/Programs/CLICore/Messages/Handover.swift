import Glibc
import HoldfastBytes
import HoldfastSystemIO

/// Waits until printed messages have left standard output, so that a command may acknowledge or commit them.
///
/// A successful write proves too little. A pipe drops its bytes when its reader ends, and a file at a power failure.
struct Handover {
    private enum Kind { case file, pipe, socket, device }

    private let kind: Kind

    init() {
        var status = stat()
        let kinds: [mode_t: Kind] = [S_IFREG: .file, S_IFIFO: .pipe, S_IFSOCK: .socket]
        kind = fstat(STDOUT_FILENO, &status) == 0 ? kinds[status.st_mode & S_IFMT] ?? .device : .device
    }

    /// Whether each message needs its own handover. A reader such as `head` reads all that is there, and uses a part.
    var isOneByOne: Bool { kind == .pipe || kind == .socket }

    /// Throws `outputClosed` if the reader ends, or a signal ends the command, before the reader has all bytes.
    func wait() throws(CommandError) {
        switch kind {
        case .file: if fdatasync(STDOUT_FILENO) != 0, errno != EINVAL { throw Self.failure }
        case .pipe, .socket: try waitForReader()
        case .device: break
        }
    }

    /// No system call waits for an empty pipe, so the pauses between the checks grow from nothing to 5 ms.
    private func waitForReader() throws(CommandError) {
        for round in 0... {
            // Check this before counting the unread bytes, because the reader may take them just before it exits.
            let isOver = Interruption.isReceived || Self.hasEvent(POLLERR | POLLHUP)
            var unread: Int32 = 0
            guard ioctl(STDOUT_FILENO, UInt(kind == .pipe ? FIONREAD : TIOCOUTQ), &unread) == 0 else {
                throw Self.failure
            }
            // A socket drops the unread bytes when its reader ends, and has an error instead.
            if kind == .socket, Self.hasEvent(POLLERR) { throw .outputClosed }
            if unread == 0 { return }
            if isOver { throw .outputClosed }
            if round < 50 { sched_yield() } else { SystemClock.sleep(for: .microseconds(min(round - 49, 100) * 50)) }
        }
    }

    private static func hasEvent(_ events: Int32) -> Bool {
        var entry = pollfd(fd: STDOUT_FILENO, events: 0, revents: 0)
        return poll(&entry, 1, 0) > 0 && Int32(entry.revents) & events != 0
    }

    private static var failure: CommandError {
        .failed("writing to standard output: \(String(cString: strerror(errno)))")
    }
}
