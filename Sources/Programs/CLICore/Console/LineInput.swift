import Glibc
import HoldfastBytes

/// Lines of standard input. All lines that one call of `next` returns share one buffer in memory.
struct LineInput {
    private static let readSize = 128 * 1024
    static let maximumLine = 64 << 20
    /// Start of a line whose end has not been read.
    private var rest = ByteSlice.empty
    private(set) var isAtEnd = false

    let isTerminal = isatty(STDIN_FILENO) == 1

    /// Whether a byte order mark and the CR before each LF are data.
    private let isRaw: Bool
    private var isAtStart = true

    init(isRaw: Bool = false) { self.isRaw = isRaw }

    /// Blocks until there is input. Returns complete lines, without newlines. The input may end without a newline.
    mutating func next() throws(CommandError) -> [ByteSlice] {
        guard rest.count <= Self.maximumLine else { throw .failed("a line is longer than \(Self.maximumLine) bytes") }
        let storage = ByteStorage(capacity: rest.count + max(Self.readSize, rest.count))
        rest.withUnsafeBytes { storage.bytes.copyMemory(from: $0) }
        var searched = rest.count
        var count = 0
        // A pipe delivers a long line in small parts. Filling the buffer avoids one copy of the line for each part.
        repeat {
            searched += count
            repeat {
                count = read(STDIN_FILENO, storage.base + searched, storage.capacity - searched)
            } while count < 0 && errno == EINTR
            if count < 0 { throw Self.failure() }
        } while count > 0 && searched + count < storage.capacity
            && memchr(storage.base + searched, Int32(UInt8(ascii: "\n")), count) == nil
        let all = ByteSlice(storage: storage, lower: 0, count: searched + count)
        let (lines, end) = Self.cut(all, from: searched)
        rest = all.dropFirst(end)
        isAtEnd = count == 0
        var result = (isRaw ? lines : lines.map(UserText.withoutReturn)) + (isAtEnd && !rest.isEmpty ? [rest] : [])
        if isAtStart, !isRaw, !result.isEmpty {
            isAtStart = false
            result[0] = UserText.withoutMark(result[0])
            if lines.isEmpty, result[0].isEmpty { return [] }
        }
        return result
    }

    /// Complete lines of `bytes`, and the position after them. There must be no newline before `start`.
    static func cut(_ bytes: ByteSlice, from start: Int) -> (lines: [ByteSlice], end: Int) {
        var lines: [ByteSlice] = []
        var lineStart = 0
        while let position = bytes.firstIndex(of: UInt8(ascii: "\n"), from: max(start, lineStart)) {
            lines.append(bytes.slice(lineStart, position - lineStart))
            lineStart = position + 1
        }
        return (lines, lineStart)
    }

    private static func failure() -> CommandError {
        .failed("reading standard input: \(String(cString: strerror(errno)))")
    }
}
