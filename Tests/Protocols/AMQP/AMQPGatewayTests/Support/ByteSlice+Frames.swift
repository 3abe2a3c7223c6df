import HoldfastAMQPWire
import HoldfastBytes
import HoldfastRecords
import HoldfastTestSupport

/// Bytes that clients send.
extension ByteSlice {
    static func frames(_ write: (inout FrameWriter) -> Void) -> ByteSlice {
        var writer = FrameWriter(maximumFrame: AMQPClient.maximumFrame)
        write(&writer)
        return writer.finishJoined()
    }

    static func methods(_ methods: AMQPMethod..., on channel: UInt16 = 1) -> ByteSlice {
        frames { for method in methods { $0.method(method, channel: channel) } }
    }

    static func frame(_ kind: AMQPFrame.Kind, _ payload: [UInt8], on channel: UInt16 = 1) -> ByteSlice {
        frames { $0.frame(kind, ByteSlice(payload), channel: channel) }
    }

    /// `basic.publish` and the content header, without the body.
    static func beginning(size: UInt64, properties: ByteSlice = .init([0, 0]), on channel: UInt16 = 1) -> ByteSlice {
        frames {
            $0.method(.publish(exchange: "", key: "q"), channel: channel)
            $0.header(properties: properties, bodySize: size, channel: channel)
        }
    }

    /// One message for each of `bodies`.
    static func publish(
        _ bodies: String..., to key: ByteString = "q", by exchange: ByteString = "", isMandatory: Bool = false,
        on channel: UInt16 = 1, describe: (inout MessageProperties) -> Void = { _ in }
    ) -> ByteSlice {
        var properties = MessageProperties()
        describe(&properties)
        return frames { writer in
            for body in bodies {
                writer.method(.publish(exchange: exchange, key: key, isMandatory: isMandatory), channel: channel)
                writer.content(properties: properties.encode(), body: ByteSlice(utf8: body), channel: channel)
            }
        }
    }

    static func consume(_ queue: ByteString = "q", _ options: ConsumeOptions = []) -> ByteSlice {
        methods(.consume(queue: queue, consumer: queue, options: options))
    }

    static let get = methods(.get(queue: "q", noAck: false))
    static func ack(_ tag: UInt64, multiple: Bool = false) -> ByteSlice { methods(.ack(tag: tag, multiple: multiple)) }

    /// The protocol header and `connection.start-ok`.
    static func login(
        _ mechanism: ByteString = "PLAIN", _ response: ByteString = "\0guest\0guest", product: ByteString = "",
        capability: ByteString? = nil
    ) -> ByteSlice {
        var capabilities: FieldTable = [
            "consumer_cancel_notify": .bool(true), "connection.blocked": .bool(true),
            "authentication_failure_close": .bool(true),
        ]
        if let capability { capabilities[capability] = .bool(true) }
        var properties: FieldTable = ["capabilities": .table(capabilities)]
        if !product.isEmpty { properties["product"] = .text(product) }
        let start = AMQPMethod.connectionStartOk(
            properties: properties, mechanism: mechanism, response: response, locale: "")
        return joined([AMQPFrame.protocolHeader, methods(start, on: 0)])
    }

    /// The rest of the handshake, and `channel.open`.
    static func opening(host: ByteString = "/", heartbeat: UInt16 = 0) -> ByteSlice {
        let size = UInt32(AMQPClient.maximumFrame)
        let tune = AMQPMethod.connectionTuneOk(channelMax: 32, frameMax: size, heartbeat: heartbeat)
        return joined([methods(tune, .connectionOpen(host: host), on: 0), methods(.channelOpen)])
    }
}
