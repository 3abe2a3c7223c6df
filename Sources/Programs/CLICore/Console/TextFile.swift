import Glibc
import HoldfastBytes

package enum TextFile {
    static let standardInput = "/dev/stdin"

    package static func read(_ path: String, limit: Int = 1 << 20) throws(CommandError) -> UserText {
        let content = ByteSlice(try bytes(path, limit: limit))
        do { return try UserText(content) } catch { throw .failed(error.description) }
    }

    package static func lines(_ path: String) throws(CommandError) -> [String] {
        let text = try read(path)
        do { return try text.lines } catch { throw .failed(error.description) }
    }

    /// The token in a file, without the quotes that `jq` prints, and without the line ends of a terminal.
    static func word(_ path: String) throws(CommandError) -> String {
        SettingText.unquoted(try read(path).string).filter { !$0.isWhitespace }
    }

    static func bytes(_ path: String, limit: Int) throws(CommandError) -> [UInt8] {
        // Opening /dev/stdin fails if that is a socket, or belongs to another user.
        let descriptor = path == standardInput ? dup(STDIN_FILENO) : open(path, O_RDONLY | O_CLOEXEC)
        guard descriptor >= 0 else { throw failure() }
        defer { close(descriptor) }
        var bytes: [UInt8] = []
        var part = [UInt8](repeating: 0, count: 16 * 1024)
        while true {
            let count = part.withUnsafeMutableBytes { Glibc.read(descriptor, $0.baseAddress, $0.count) }
            if count < 0 {
                if errno == EINTR { continue }
                throw failure()
            }
            if count == 0 { break }
            bytes += part[..<count]
            if bytes.count > limit { throw .failed("longer than \(limit) bytes") }
        }
        return bytes
    }

    /// Absolute path of an existing file.
    package static func absolutePath(_ path: String) throws(CommandError) -> String {
        guard let found = realpath(path, nil) else { throw .failed("\(path): \(String(cString: strerror(errno)))") }
        defer { free(found) }
        return String(cString: found)
    }

    /// Creates a file. Fails if it exists.
    package static func write(_ text: String, to path: String, mode: mode_t) throws(CommandError) {
        let descriptor = open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, mode)
        guard descriptor >= 0 else { throw failure() }
        defer { close(descriptor) }
        var rest = Array(text.utf8)[...]
        while !rest.isEmpty {
            let count = rest.withUnsafeBytes { Glibc.write(descriptor, $0.baseAddress, $0.count) }
            if count < 0 && errno != EINTR { throw failure() }
            rest = rest.dropFirst(max(count, 0))
        }
    }

    private static func failure() -> CommandError { .failed(String(cString: strerror(errno))) }
}
