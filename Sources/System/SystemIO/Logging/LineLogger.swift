import HoldfastBytes
import HoldfastCSystem
import Synchronization

/// Structured log lines: `2026-11-21T01:02:03.456Z INFO node=1 event="became leader" term=3`. Callable from any thread.
///
/// Each line is one `write`, so lines of several threads do not mix. Values are quoted and escaped, so bytes from the
/// network can neither forge a line nor control a terminal. If the process that reads the log stops reading, lines are
/// dropped and counted, so that the node does not stall.
///
/// `LogRateLimiter` limits the lines of each event. So an event must be a fixed text, and its first field should name
/// the client or the queue that it concerns.
package final class LineLogger: Sendable {
    package let level: LogLevel
    private let descriptor: Int32
    private let prefix: String
    private let now: @Sendable () -> Instant
    private let budget = Mutex(LogRateLimiter())
    private let lost = Atomic<UInt64>(0)
    /// Whether the last line was dropped because the pipe was full. Threads hold this lock while they write a line.
    private let isStalled = Mutex(false)

    /// Maximum wait for a full pipe to accept a line. If it stays full, the next lines are dropped without a wait.
    private static let writeTimeoutMilliseconds: Int32 = 100
    /// Maximum size of a line, in bytes. A writable pipe accepts this much without blocking (PIPE_BUF).
    private static let maximumLine = 4096

    /// Maximum size of a value, in bytes; longer ones are truncated.
    static let maximumValue = 1024

    /// Creates a logger that adds `node` to every line. The default descriptor is standard error. `now` reads a
    /// monotonic clock for the rate limiter.
    package init(
        node: UInt32? = nil, level: LogLevel = .info, descriptor: Int32 = 2,
        now: @escaping @Sendable () -> Instant = { SystemClock.now }
    ) {
        self.level = level
        self.descriptor = descriptor
        self.now = now
        prefix = node.map { "node=\($0) " } ?? ""
    }

    package var lostLines: UInt64 { lost.load(ordering: .relaxed) }
    package var suppressedLines: UInt64 { budget.withLock { $0.suppressed } }

    package func log(_ level: LogLevel, _ event: String, _ fields: @autoclosure () -> LogFields = [:]) {
        guard level >= self.level else { return }
        let fields = fields()
        if level > .debug {
            reportSuppressed()
            let subject = ByteString(withoutPort(fields.first?.value.description ?? "")).prefix(Self.maximumValue)
            guard budget.withLock({ $0.admit(event, about: subject) }) else { return }
        }
        write(level, event, fields)
    }

    /// Logs a request of an administrator, at the level `info`. Such a line is never suppressed.
    package func audit(_ event: String, _ fields: LogFields) { if level <= .info { write(.info, event, fields) } }

    /// Like `audit`, for fields whose names are known only at run time.
    package func audit(_ event: String, list: [(key: String, value: String)]) {
        if level <= .info { write(.info, event, list.map { ($0.key, $0.value as any CustomStringConvertible) }) }
    }

    /// Logs how many lines were suppressed, if the rate limiter's period has ended. Call it regularly.
    package func reportSuppressed() { reportSuppressed(at: now()) }

    /// Logs how many lines were suppressed so far. Call it before the process exits.
    package func finish() { reportSuppressed(at: now() + LogRateLimiter.period) }

    private func reportSuppressed(at time: Instant) {
        for (event, count) in budget.withLock({ $0.advance(to: time) }) {
            write(max(level, .warning), "lines were omitted", ["of": event, "count": count] as LogFields)
        }
    }

    private func write(
        _ level: LogLevel, _ event: String, _ fields: some Sequence<(key: String, value: any CustomStringConvertible)>
    ) {
        var line = [UInt8]()
        line.reserveCapacity(256)
        line.append(contentsOf: CalendarTime.iso(holdfast_wall_milliseconds()).utf8)
        line.append(contentsOf: " \(level.label) \(prefix)event=".utf8)
        Self.append(event, to: &line)
        for (key, value) in fields {
            line.append(UInt8(ascii: " "))
            line.append(contentsOf: key.utf8)
            line.append(UInt8(ascii: "="))
            Self.append(value.description, to: &line)
        }
        line.removeLast(max(line.count - Self.maximumLine + 1, 0))
        line.append(UInt8(ascii: "\n"))
        if !write(line) { lost.add(1, ordering: .relaxed) }
    }

    private func write(_ line: [UInt8]) -> Bool {
        isStalled.withLock { isStalled in
            let timeout = isStalled ? 0 : Self.writeTimeoutMilliseconds
            isStalled = holdfast_poll_one(descriptor, UInt32(HOLDFAST_WRITABLE), timeout) <= 0
            return !isStalled && holdfast_write_all(descriptor, line, line.count) == 0
        }
    }

    package func debug(_ event: String, _ fields: @autoclosure () -> LogFields = [:]) { log(.debug, event, fields()) }
    package func info(_ event: String, _ fields: @autoclosure () -> LogFields = [:]) { log(.info, event, fields()) }
    package func warning(_ event: String, _ fields: @autoclosure () -> LogFields = [:]) {
        log(.warning, event, fields())
    }
    package func error(_ event: String, _ fields: @autoclosure () -> LogFields = [:]) { log(.error, event, fields()) }
}

// MARK: - Format

extension LineLogger {
    static func append(_ value: String, to line: inout [UInt8]) {
        if !value.isEmpty, value.utf8.count <= maximumValue, value.utf8.allSatisfy(isBare) {
            line.append(contentsOf: value.utf8)
            return
        }
        line.append(UInt8(ascii: "\""))
        let limit = line.count + maximumValue
        var invisible = InvisibleCharacters()
        for scalar in value.unicodeScalars {
            if line.count >= limit {
                line.append(contentsOf: "...".utf8)
                break
            }
            append(scalar, isInvisible: invisible.includes(next: scalar), to: &line)
        }
        line.append(UInt8(ascii: "\""))
    }

    private static func append(_ scalar: Unicode.Scalar, isInvisible: Bool, to line: inout [UInt8]) {
        switch scalar {
        case "\"": line.append(contentsOf: "\\\"".utf8)
        case "\\": line.append(contentsOf: "\\\\".utf8)
        case "\n": line.append(contentsOf: "\\n".utf8)
        case "\r": line.append(contentsOf: "\\r".utf8)
        case "\t": line.append(contentsOf: "\\t".utf8)
        default:
            if isInvisible {
                line.append(contentsOf: "\\u{\(String(scalar.value, radix: 16))}".utf8)
            } else {
                line.append(contentsOf: String(scalar).utf8)
            }
        }
    }

    private static func isBare(_ byte: UInt8) -> Bool {
        switch byte {
        case UInt8(ascii: "a")...UInt8(ascii: "z"), UInt8(ascii: "A")...UInt8(ascii: "Z"),
            UInt8(ascii: "0")...UInt8(ascii: "9"):
            true
        default: "-._:/+@,[]%".utf8.contains(byte)
        }
    }
}
