import HoldfastBytes

/// The server's side of an AMQP 1.0 handshake that ends with an error. Given only the header of 0-9-1, such clients
/// report a wrong byte. A text can be sent only in `close`, so the SASL exchange before it always succeeds.
///
/// Section numbers refer to OASIS AMQP 1.0.
package struct Version1Refusal {
    package static let reason =
        "Holdfast does not support AMQP 1.0; use an AMQP 0-9-1 client (in Spring Boot 4: spring-boot-starter-rabbitmq)"

    private static let header: [UInt8] = Array("AMQP".utf8) + [0, 1, 0, 0]
    private static let saslHeader: [UInt8] = Array("AMQP".utf8) + [3, 1, 0, 0]

    private enum Step {
        case awaitsSASLInit, awaitsHeader, finished
    }

    private var step: Step
    /// Bytes that must still arrive before the next response: the rest of a frame, or of a protocol header.
    private var missing = 0
    /// Size field of `sasl-init`, as far as it has arrived.
    private var sizeField: [UInt8] = []
    private var output: [UInt8] = []

    /// Starts the handshake; nil if `header` is no protocol header of AMQP 1.0 (2.2, 5.3.1).
    package init?(header: ByteSlice) {
        if header.array == Self.header {
            step = .finished
            output = Self.refusal
        } else if header.array == Self.saslHeader {
            step = .awaitsSASLInit
            let names = ["PLAIN", "ANONYMOUS", "EXTERNAL"].flatMap { Self.sized(Array($0.utf8)) }
            let mechanisms: [UInt8] = [0xe0] + Self.sized([3, 0xa3] + names)
            output = Self.saslHeader + Self.frame(0x40, [mechanisms], isSASL: true)
        } else {
            return nil
        }
    }

    /// Whether the error is in the output, so that the connection can close.
    package var isFinished: Bool { step == .finished }

    /// Takes input without keeping it, and returns the bytes to send.
    package mutating func respond(to input: ByteSlice) -> ByteSlice {
        var position = 0
        while position < input.count, step != .finished {
            if step == .awaitsSASLInit, sizeField.count < 4 {
                sizeField.append(input.uint8(at: position))
                position += 1
                if sizeField.count == 4 { missing = max(sizeField.reduce(0) { $0 << 8 | Int($1) } - 4, 1) }
                continue
            }
            let count = min(missing, input.count - position)
            position += count
            missing -= count
            if missing == 0 { advance() }
        }
        defer { output = [] }
        return ByteSlice(output)
    }

    private mutating func advance() {
        if step == .awaitsSASLInit {
            // `sasl-outcome` with the code "ok" (5.3.3.5).
            output += Self.frame(0x44, [[0x50, 0]], isSASL: true)
            missing = Self.header.count
            step = .awaitsHeader
        } else {
            output += Self.refusal
            step = .finished
        }
    }

    /// The protocol header, `open` (2.7.1) and `close` with an error (2.7.9). The property in `open` tells the client
    /// that a `close` follows.
    private static var refusal: [UInt8] {
        let entry: [UInt8] = symbol("amqp:connection-establishment-failed") + [0x41]
        var open = [[UInt8]](repeating: [0x40], count: 10)
        open[0] = string("Holdfast")
        open[9] = [0xc1] + sized([2] + entry)
        let error = described(0x1d, [symbol("amqp:not-implemented"), string(reason)])
        return header + frame(0x10, open) + frame(0x18, [error])
    }

    // MARK: Encoding (1.6, 2.3.1). All values are shorter than 256 bytes.

    private static func sized(_ bytes: [UInt8]) -> [UInt8] { [UInt8(bytes.count)] + bytes }
    private static func symbol(_ text: String) -> [UInt8] { [0xa3] + sized(Array(text.utf8)) }
    private static func string(_ text: String) -> [UInt8] { [0xa1] + sized(Array(text.utf8)) }

    private static func described(_ descriptor: UInt8, _ fields: [[UInt8]]) -> [UInt8] {
        [0x00, 0x53, descriptor, 0xc0] + sized([UInt8(fields.count)] + fields.joined())
    }

    private static func frame(_ descriptor: UInt8, _ fields: [[UInt8]], isSASL: Bool = false) -> [UInt8] {
        let body = described(descriptor, fields)
        return [0, 0, 0, UInt8(8 + body.count), 2, isSASL ? 1 : 0, 0, 0] + body
    }
}
