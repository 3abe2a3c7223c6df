import HoldfastBytes
import HoldfastHTTP2
import HoldfastRocketMQWire
import Testing

struct HTTP2ResetTests {
    private func frame(type: UInt8, flags: UInt8 = 0, stream: UInt8, _ payload: [UInt8]) -> [UInt8] {
        [0, 0, UInt8(payload.count), type, flags, 0, 0, 0, stream] + payload
    }

    /// A client that cancels a call has not seen its messages. The error code 8 is CANCEL, and 0 is NO_ERROR.
    @Test(arguments: [(true, UInt8(8), true), (true, 0, false), (false, 8, true), (false, 0, true)])
    func aResetAfterTheResponseCancelsTheCall(isSent: Bool, code: UInt8, isCancelled: Bool) throws {
        let session = HTTP2Session()
        var block: [UInt8] = []
        for (name, value) in [
            (":method", "POST"), (":scheme", "http"), (":path", "/call"), (":authority", "node"),
            ("content-type", "application/grpc"),
        ] {
            block += [0, UInt8(name.utf8.count)] + Array(name.utf8)
            block += [UInt8(value.utf8.count)] + Array(value.utf8)
        }
        let request = [
            Array("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n".utf8), frame(type: 4, stream: 0, []),
            frame(type: 1, flags: 4, stream: 1, block), frame(type: 0, flags: 1, stream: 1, [0, 0, 0, 0, 1, 7]),
        ]
        for bytes in request { session.receive(ByteSlice(bytes), now: .zero) }
        #expect(try CallInput(frame: try #require(session.takeInput())).kind == .begin)
        session.send(CallOutput(stream: 1, data: ByteSlice([0, 0, 0, 0, 1, 9]), status: .ok).prefixedFrame)
        if isSent { _ = session.takeOutput(limit: 1 << 16) }
        session.receive(ByteSlice(frame(type: 3, stream: 1, [0, 0, 0, code])), now: .zero)
        let event = try session.takeInput().map { try CallInput(frame: $0) }
        #expect((event?.kind == .cancel && event?.stream == 1) == isCancelled)
    }
}
