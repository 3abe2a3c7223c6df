import Glibc

/// Lets a socket on loopback behave as if its machine had lost power: the kernel drops all packets for it.
package func makeUnreachable(socket: Int32) throws {
    // Packets on loopback have a time to live of 64. Unlike a packet filter, this option needs no privileges.
    var minimum: Int32 = 255
    guard setsockopt(socket, Int32(IPPROTO_IP), IP_MINTTL, &minimum, socklen_t(MemoryLayout<Int32>.size)) == 0 else {
        throw TestError("setting IP_MINTTL failed with errno \(errno)")
    }
}
