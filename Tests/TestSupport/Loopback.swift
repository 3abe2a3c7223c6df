import Glibc

/// Port on loopback that the kernel gives to no other socket while this object lives.
///
/// The port refuses connections until a test listens on it, which needs SO_REUSEADDR. A port that is merely closed
/// could be taken by a parallel test.
package final class ReservedPort: Sendable {
    package let number: UInt16
    private let descriptor: Int32

    package init() throws {
        let descriptor = makeSocket()
        var (address, size, isOn) = (loopback(port: 0), socklen_t(MemoryLayout<sockaddr>.size), Int32(1))
        guard setsockopt(descriptor, SOL_SOCKET, SO_REUSEADDR, &isOn, socklen_t(MemoryLayout<Int32>.size)) == 0,
            bind(descriptor, &address, size) == 0, getsockname(descriptor, &address, &size) == 0
        else {
            defer { close(descriptor) }
            throw TestError("reserving a port failed with errno \(errno)")
        }
        self.descriptor = descriptor
        number = UInt16(bigEndian: unsafeBitCast(address, to: sockaddr_in.self).sin_port)
    }

    deinit { close(descriptor) }

    /// Waits until a closed listener has stopped listening. Returns false if it still listens after a minute.
    ///
    /// When a parallel test starts a process, that process briefly has a copy of every descriptor.
    package func waitUntilClosed() -> Bool {
        let probe = makeSocket()
        defer { close(probe) }
        var address = loopback(port: number)
        guard connect(probe, &address, socklen_t(MemoryLayout<sockaddr>.size)) == 0 else {
            return errno == ECONNREFUSED || errno == ECONNRESET
        }
        // The end of the listener resets the connections that it has not accepted.
        var entry = pollfd(fd: probe, events: Int16(POLLIN), revents: 0)
        return poll(&entry, 1, 60_000) == 1
    }
}

/// Returns a blocking socket that is connected to `port` on loopback.
/// - Parameter receiveBuffer: SO_RCVBUF in bytes; 0 keeps the default. It is set before the handshake, because the
///   kernel drops packets if the buffer shrinks below the window that it has announced.
package func connectOnLoopback(port: UInt16, receiveBuffer: Int32 = 0) throws -> Int32 {
    let descriptor = makeSocket()
    var (address, bytes, size) = (loopback(port: port), receiveBuffer, socklen_t(MemoryLayout<Int32>.size))
    guard bytes == 0 || setsockopt(descriptor, SOL_SOCKET, SO_RCVBUF, &bytes, size) == 0,
        connect(descriptor, &address, socklen_t(MemoryLayout<sockaddr>.size)) == 0
    else {
        defer { close(descriptor) }
        throw TestError("connecting to port \(port) failed with errno \(errno)")
    }
    return descriptor
}

private func makeSocket() -> Int32 { socket(AF_INET, Int32(SOCK_STREAM.rawValue | SOCK_CLOEXEC.rawValue), 0) }

private func loopback(port: UInt16) -> sockaddr {
    var address = sockaddr_in()
    address.sin_family = sa_family_t(AF_INET)
    address.sin_port = port.bigEndian
    address.sin_addr.s_addr = INADDR_LOOPBACK.bigEndian
    return unsafeBitCast(address, to: sockaddr.self)
}
