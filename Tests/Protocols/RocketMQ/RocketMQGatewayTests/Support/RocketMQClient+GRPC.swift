import HoldfastBytes
import HoldfastGatewayCore
import HoldfastRocketMQWire
import HoldfastTestGateways
import HoldfastTestSupport

@testable import HoldfastRocketMQGateway

extension RocketMQCluster {
    func connectGRPC(
        from host: ByteString = "127.0.0.1", by listener: RocketMQListener = .plain, needsAuthentication: Bool = false,
        user: ByteString? = nil
    ) throws -> RocketMQClient {
        guard let gateway = (followers.first ?? leader).rocketMQ else { throw TestError("the node is down") }
        let client = RocketMQClient(self, gateway, host: host)
        client.link = gateway.hub.open(
            client, by: listener.listener(needsAuthentication: needsAuthentication), of: gateway.grpc, user: user)
        return client
    }
}

extension RocketMQClient {
    /// Makes a call, by default the sample, and returns the code in its first response.
    func code(_ method: GRPCMethod, headers: CallHeaders = CallHeaders(), message: ByteSlice? = nil) throws -> GRPCCode?
    {
        var headers = headers
        (headers[.path], headers[.clientID]) = (method.path, "c")
        deliver(CallInput(.begin, stream: 1, headers: headers, message: message ?? method.sample).frame)
        cluster.run(milliseconds: 500)
        return GRPCCode(rawValue: try takeMessages().first?.message(1).integer(1) ?? 0)
    }
}

extension GRPCMethod {
    /// A request for the topic "t" and the group "t". The consumer is a push consumer.
    var sample: ByteSlice {
        var request = ProtobufWriter()
        let (name, receipt) = (ProtobufWriter.encode { $0.text(2, "t") }, "9-1-0-1")
        let named = ProtobufWriter.encode { $0.bytes(1, name) }
        if self != .sendMessage { request.bytes(1, name) }
        switch self {
        case .sendMessage:
            request.message(1) { message in
                message.bytes(1, name)
                message.message(2) { for field in [1, 2] { $0.text(field, "a") } }
                message.message(3) { system in
                    for field in [1, 2, 3] { system.text(field, "t") }
                    system.integer(6, 1)
                }
                message.text(4, "body")
            }
        case .telemetry:
            request.message(2) { settings in
                settings.integer(1, 2)
                for field in [5, 6] { settings.bytes(field, named) }
            }
        case .receiveMessage:
            request.bytes(2, named)
            request.bytes(3, name)
            for field in [4, 6] { request.integer(field, 1) }
            request.duration(7, .zero)
        case .endTransaction:
            request.text(2, "t")
            request.text(3, "0:0")
            request.integer(4, 1)
        case .ackMessage, .queryAssignment:
            request.bytes(2, name)
            request.message(3) { $0.text(2, ByteString(receipt)) }
        default:
            request.bytes(2, name)
            request.text(3, ByteString(receipt))
        }
        return request.finish()
    }
}
