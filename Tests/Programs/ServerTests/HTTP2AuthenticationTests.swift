import HoldfastBytes
import HoldfastHTTP2
import HoldfastRocketMQWire
import Testing

struct HTTP2AuthenticationTests {
    private func frame(type: UInt8, flags: UInt8 = 0, stream: UInt8, _ payload: [UInt8]) -> [UInt8] {
        [0, 0, UInt8(payload.count), type, flags, 0, 0, 0, stream] + payload
    }

    /// Encodes a header as a literal without indexing (RFC 7541, §6.2.2).
    private func literal(_ name: String, _ value: String) -> [UInt8] {
        [[0, UInt8(name.utf8.count)], Array(name.utf8), [UInt8(value.utf8.count)], Array(value.utf8)].flatMap { $0 }
    }

    @Test func theHeadersOfAnIncompleteCallAreOfferedOnce() throws {
        let session = HTTP2Session()
        let headers = [
            (":method", "POST"), (":scheme", "http"), (":path", "/call"), (":authority", "node"),
            ("content-type", "application/grpc"), ("authorization", "signed"),
        ]
        let opening = [
            Array("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n".utf8), frame(type: 4, stream: 0, []),
            frame(type: 1, flags: 4, stream: 1, headers.flatMap { literal($0.0, $0.1) }),
        ]
        for bytes in opening { session.receive(ByteSlice(bytes), now: .zero) }
        #expect(session.takeLogin() == nil)
        // The message has two bytes, and only the first one arrives.
        session.receive(ByteSlice(frame(type: 0, stream: 1, [0, 0, 0, 0, 2, 7])), now: .zero)
        let login = try CallInput(frame: try #require(session.takeLogin()))
        #expect(login.kind == .login && login.stream == 1 && login.headers[.authorization] == "signed")
        #expect(session.takeLogin() == nil && session.takeInput() == nil)
        session.receive(ByteSlice(frame(type: 0, stream: 1, [8])), now: .zero)
        let call = try CallInput(frame: try #require(session.takeInput()))
        #expect(call.kind == .begin && call.headers[.authorization] == "signed" && call.message.array == [7, 8])
    }
}
