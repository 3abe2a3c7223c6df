import HoldfastAMQPWire
import HoldfastBytes
import HoldfastGatewayCore
import HoldfastNode

/// Clients that do not speak AMQP 0-9-1.
extension AMQPSession {
    /// Logs which protocol `header` belongs to. The client gets the header that this server expects, or an error in
    /// AMQP 1.0.
    func refuseProtocol(_ header: ByteSlice) {
        gateway.metrics.connectionErrors += 1
        refusal = Version1Refusal(header: header)
        guard refusal == nil else {
            reportUnsupported(Version1Refusal.reason)
            return refuseVersion1()
        }
        output.protocolHeader()
        let problem = Self.protocolName(of: header).map { "the client speaks \($0)" }
        transition(
            to: .closed,
            reason: "this port serves AMQP 0-9-1, but " + (problem ?? "the client began with \(header.array)"))
        closeLink()
    }

    func refuseVersion1() {
        guard let response = refusal?.respond(to: input.takeAll()) else { return }
        if !response.isEmpty { link.send([.memory(response)]) }
        guard refusal?.isFinished == true else { return }
        transition(to: .closed, reason: Version1Refusal.reason)
        closeLink()
    }

    /// Recognises a protocol by the first eight bytes of its clients.
    private static func protocolName(of header: ByteSlice) -> String? {
        let text = ByteString(header)
        func begins(_ starts: ByteString...) -> Bool { starts.contains { text.hasPrefix($0) } }
        if begins("AMQP") { return header.uint8(at: 4) == 2 ? "AMQP 1.0 with its own TLS layer" : "AMQP 0-8 or 0-10" }
        if begins("\u{16}\u{3}") { return "TLS, which needs the port of amqp-tls-listen" }
        if begins("CONNECT\n", "CONNECT\r", "STOMP") { return "STOMP, which Holdfast does not support" }
        if begins("GET ", "HEAD ", "POST ", "PUT ", "DELETE ", "PRI ") { return "HTTP" }
        if header.uint8(at: 0) == 0x10 { return "MQTT, which Holdfast does not support" }
        guard header.uint16(at: 0) == 0 else { return nil }
        // The first request is PeerProperties for streams, and Metadata or ApiVersions for Kafka.
        if header.uint32(at: 4) == 0x0011_0001 { return "RabbitMQ's stream protocol, which Holdfast does not support" }
        return [3, 18].contains(header.uint16(at: 4)) ? "Kafka's protocol" : nil
    }
}
