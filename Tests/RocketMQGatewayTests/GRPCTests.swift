import HoldfastBroker
import HoldfastBytes
import HoldfastDigests
import HoldfastRocketMQWire
import Testing

@testable import HoldfastRocketMQGateway

/// The cases that need a simulated clock or another host. cluster/tests has the others.
@Suite struct GRPCTests {
    @Test func aMessageIsRenewedUntilItsConsumerFallsSilent() throws {
        let cluster = try RocketMQCluster(count: 1)
        let holder = try cluster.connectGRPC()
        var codes = [try holder.code(.sendMessage), try holder.code(.receiveMessage)]
        for _ in 0..<4 {
            cluster.run(milliseconds: 20_000)
            _ = try holder.code(.heartbeat)
        }
        let other = try cluster.connectGRPC()
        codes.append(try other.code(.receiveMessage))
        cluster.run(milliseconds: 62_000)
        codes.append(try other.code(.receiveMessage))
        #expect(codes == [.ok, .ok, .messageNotFound, .ok])
    }

    @Test func aClientOfAnotherHostLogsInOnlyWithTLS() throws {
        let (cluster, secret) = (try RocketMQCluster(count: 1), ByteSlice(utf8: "secret"))
        try cluster.apply(.access(.setAccessKey(user: "ann", secret: secret)))
        var headers = CallHeaders()
        headers[.date] = "20260101T000000Z"
        let signature = Digest.sha1.authenticate(ByteSlice(utf8: headers[.date]), key: secret).upperHex.text
        headers[.authorization] = "MQv2-HMAC-SHA1 Credential=ann, Signature=\(signature)"
        let codes = try [RocketMQListener.plain, .tls].map {
            try cluster.connectGRPC(from: "10.0.0.1", by: $0, needsLogin: true).code(.sendMessage, headers: headers)
        }
        #expect(codes == [.unauthorized, .ok])
    }
}
